import {
  chmodSync,
  closeSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import path from "node:path";
import { lastWords } from "../../../nodes/image/failure.ts";
import { runInside } from "../../../nodes/image/inside.ts";
import { labKernelArguments } from "../lab/kernel-arguments.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { type BaseRootOptions, withBaseRoot } from "./base-root.ts";
import { requireTools, runTool, type ToolContext } from "./tools.ts";

/** A file to write, or a file or directory of this machine to copy. `path` is absolute inside the disk. */
export type DiskFile = { path: string } & ({ content: string; mode?: number } | { source: string });

export type DiskOptions = BaseRootOptions & {
  /** The qcow2 file to write. */
  output: string;
  sizeGiB: number;
  files: readonly DiskFile[];
  /** Shell commands that run inside the root after the files are added, without a network. Services do not start. */
  script?: string;
};

/** Default of `cacheDirectory`. */
export const diskCache = "/var/cache/provision/disks";

const grubBootSector = "/usr/lib/grub/i386-pc/boot.img";

/** The programs and files that a build needs, with their Debian packages. */
export const diskTools: Readonly<Record<string, string>> = {
  mmdebstrap: "mmdebstrap",
  sfdisk: "fdisk",
  mke2fs: "e2fsprogs",
  "grub-mkimage": "grub-common",
  [grubBootSector]: "grub-pc-bin",
  "qemu-img": "qemu-utils",
};

const mebibyte = 2 ** 20;
const sectorBytes = 512;

/** The boot code ends where the disk signature and the partition table begin. */
const bootCodeBytes = 440;

/**
 * Builds a Debian disk with systemd and an SSH server, for an x86-64 virtual machine with BIOS and a virtio disk.
 * The first NIC (`eth0`, virtio) uses DHCP, and the serial console has a root shell. No SSH key is authorized: add one
 * with `files`. Needs root, but neither a loop device nor a mount of the disk.
 */
export async function buildDisk(options: DiskOptions): Promise<void> {
  requireTools(diskTools, options.environment["PATH"]);
  // The roots contain setuid programs that receive no security updates.
  mkdirSync(options.cacheDirectory, { recursive: true });
  chmodSync(options.cacheDirectory, 0o700);
  await withBaseRoot(options, async (base, workspace) => {
    const root = path.join(workspace, "root");
    options.onProgress({ phase: "adding files", percent: 94 });
    await runTool(["cp", "-a", "--reflink=auto", base, root], options);
    for (const file of [grubConfiguration(), ...options.files]) await addFile(root, file, options);
    if (options.script !== undefined) await runScript(root, workspace, options.script, options);
    options.onProgress({ phase: "writing the disk", percent: 96 });
    const raw = path.join(workspace, "disk.raw");
    await writeRawDisk(raw, root, options);
    await runTool(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, options.output], options);
  });
}

/** The disk cannot know whether KVM will be available, so it always has the arguments that speed up emulation. */
function grubConfiguration(): DiskFile {
  const kernelArguments = ["root=/dev/vda1", "rw", "net.ifnames=0", ...labKernelArguments("tcg")];
  return {
    path: "/boot/grub/grub.cfg",
    content: `linux /vmlinuz ${kernelArguments.join(" ")}\ninitrd /initrd.img\nboot\n`,
  };
}

async function addFile(root: string, file: DiskFile, context: ToolContext): Promise<void> {
  const target = path.join(root, file.path);
  // Unlike mkdirSync, this ignores the caller's umask and leaves existing directories unchanged.
  await runTool(["install", "-D", "/dev/null", target], context);
  rmSync(target);
  if ("source" in file) {
    await runTool(["cp", "-aT", "--reflink=auto", "--", file.source, target], context);
  } else {
    writeFileSync(target, file.content);
    chmodSync(target, file.mode ?? 0o644);
  }
}

async function runScript(
  root: string,
  workspace: string,
  script: string,
  options: ToolContext,
): Promise<void> {
  const shared = path.join(workspace, "shared");
  mkdirSync(shared);
  const result = await runInside(
    {
      root,
      shared,
      command: ["/bin/sh", "-euc", `umask 022\n${script}`],
      network: false,
      terminal: false,
      environment: { DEBIAN_FRONTEND: "noninteractive", HOME: "/root" },
      path: options.environment["PATH"],
    },
    { all: true, stdin: "ignore", cancelSignal: options.signal },
  );
  options.signal.throwIfAborted();
  if (!result.failed) return;
  const output = lastWords(result.all.split("\n")).map((line) => `  ${line}`);
  throw new AppError(
    "environment",
    ["a command in the disk's root file system failed:", ...output].join("\n"),
  );
}

/** Writes one ext4 partition at 1 MiB, and GRUB into the gap before it. */
async function writeRawDisk(raw: string, root: string, options: DiskOptions): Promise<void> {
  const sizeMiB = options.sizeGiB * 1024;
  writeFileSync(raw, "");
  truncateSync(raw, sizeMiB * mebibyte);
  await runTool(["sfdisk", "--quiet", raw], options, `start=${mebibyte / sectorBytes}, type=83, bootable\n`);
  const extended = `offset=${mebibyte},assume_storage_prezeroed=1`;
  await runTool(["mke2fs", "-q", "-t", "ext4", "-E", extended, "-d", root, raw, `${sizeMiB - 1}M`], options);
  const core = `${raw}.grub`;
  const modules = ["biosdisk", "part_msdos", "ext2", "normal", "linux", "boot"];
  await runTool(
    ["grub-mkimage", "-O", "i386-pc", "-o", core, "-p", "(hd0,msdos1)/boot/grub", ...modules],
    options,
  );
  const descriptor = openSync(raw, "r+");
  try {
    writeSync(descriptor, readFileSync(grubBootSector), 0, bootCodeBytes, 0);
    writeSync(descriptor, readFileSync(core), 0, undefined, sectorBytes);
  } finally {
    closeSync(descriptor);
  }
}
