import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Tree } from "../../../server/nodes/image/foreign-tree.ts";
import { temporaryDirectory } from "../general/temporary.ts";

export const kernelVersion = "5.14.0-570.el9.x86_64";
export const modules = `/usr/lib/modules/${kernelVersion}`;

export function elfHeader(machine: number): Buffer {
  const bytes = Buffer.alloc(64);
  bytes.set([0x7f, 0x45, 0x4c, 0x46, 2, 1, 1]);
  bytes[18] = machine;
  return bytes;
}

/** Returns the start of a kernel with the magic number of its architecture. */
export function kernelHeader(architecture: "amd64" | "arm64"): Buffer {
  const bytes = Buffer.alloc(1024);
  if (architecture === "amd64") bytes.write("HdrS", 0x202);
  else bytes.write("ARM\x64", 0x38);
  return bytes;
}

export function emptyTree(t: TestContext): Tree {
  const root = join(temporaryDirectory(t), "root");
  mkdirSync(root);
  return new Tree(root);
}

/** Returns a tree with the files that an import looks at, laid out as in Rocky Linux 9. */
export function fakeSystem(t: TestContext): Tree {
  const tree = emptyTree(t);
  for (const name of ["bin", "sbin", "lib", "lib64"]) {
    tree.makeDirectory(`/usr/${name}`);
    tree.link(`/${name}`, `usr/${name}`);
  }
  tree.write(
    "/usr/lib/os-release",
    'ID="rocky"\nID_LIKE="rhel centos fedora"\nPRETTY_NAME="Rocky Linux 9.6"\n',
  );
  tree.link("/etc/os-release", "../usr/lib/os-release");
  tree.write("/usr/bin/bash", elfHeader(62));
  tree.link("/usr/bin/sh", "bash");
  tree.write("/usr/lib64/libc.so.6", "\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0GLIBC_PRIVATE\0");
  for (const file of ["/usr/lib/systemd/systemd", "/usr/bin/udevadm"]) tree.write(file, "");
  tree.write(`${modules}/vmlinuz`, kernelHeader("amd64"));
  for (const file of ["nfs/nfs.ko.xz", "nfs/nfsv4.ko.zst", "overlayfs/overlay.ko.gz", "squashfs/squashfs.ko"])
    tree.write(`${modules}/kernel/fs/${file}`, "");
  tree.write(`${modules}/modules.builtin`, "kernel/drivers/block/loop.ko\n");
  return tree;
}

/** Installs a unit file, and enables it for multi-user.target unless `enabled` is false. */
export function addUnit(tree: Tree, unit: string, { enabled = true, install = "" } = {}): void {
  const file = `/usr/lib/systemd/system/${unit}`;
  tree.write(file, `[Service]\nExecStart=true\n\n[Install]\nWantedBy=multi-user.target\n${install}`);
  if (enabled) tree.link(`/etc/systemd/system/multi-user.target.wants/${unit}`, file);
}
