import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync, zstdCompressSync } from "node:zlib";
import type { Tree } from "../../../../server/nodes/image/foreign-tree.ts";
import {
  installKernel,
  onlyKernel,
  readsZstd,
  removeOlderKernels,
} from "../../../../server/nodes/image/initrd/kernel.ts";
import { newcArchive } from "../../../../server/base/lib/cpio.ts";
import { checkBootFiles, treeErrors } from "../../../../server/nodes/image/adapt/tree-check.ts";
import { formatError } from "../../../../server/base/lib/errors.ts";
import {
  elfHeader,
  emptyTree,
  fakeSystem,
  kernelHeader,
  kernelVersion,
  modules,
} from "../../../support/images/fake-system.ts";

const problems = (tree: Tree, architecture: "amd64" | "arm64" = "amd64"): string[] =>
  treeErrors(tree, { dracut: { modules: [], drivers: [] } }, architecture).map(formatError);

test("a kernel, systemd and glibc are enough, with modules in any compression", (t) => {
  assert.deepEqual(problems(fakeSystem(t)), []);
});

test("everything that is missing is listed at once, with the distribution's package", (t) => {
  const tree = fakeSystem(t);
  for (const place of [
    `${modules}/kernel/fs/squashfs`,
    `${modules}/kernel/fs/nfs/nfsv4.ko.zst`,
    "/usr/bin/udevadm",
  ])
    tree.remove(place);
  tree.write("/usr/lib64/libc.so.6", "\0GLIBC_2.2.5\0GLIBC_2.17\0GLIBC_2.9\0");
  const expected = [
    /no module nfsv4.*install kernel-modules-core/,
    /no module squashfs.*install kernel-modules$/,
    /install systemd-udev$/,
    /glibc 2\.17 is too old/,
  ];
  assert.equal(problems(tree).length, expected.length);
  for (const [index, pattern] of expected.entries()) assert.match(problems(tree)[index] ?? "", pattern);

  tree.write("/usr/lib/os-release", "ID=ubuntu\nID_LIKE=debian\n");
  assert.match(problems(tree)[0] ?? "", new RegExp(`install linux-modules-${kernelVersion}$`));
});

test("an unknown system gets the package names of all families", (t) => {
  const text = problems(emptyTree(t)).join("\n");
  assert.match(
    text,
    /no kernel found; install linux-image-amd64 \(Debian\), linux-image-generic \(Ubuntu\) or kernel-core/,
  );
  assert.match(text, /install systemd$/m);
  assert.match(text, /musl/);
});

test("the newest kernel counts, and what a removed kernel or a driver package has left is ignored", (t) => {
  const tree = fakeSystem(t);
  tree.write("/usr/lib/modules/5.14.0-427/modules.dep", "");
  tree.write("/usr/lib/modules/5.14.0-600/kernel/vendor.ko", "");
  assert.equal(onlyKernel(tree).version, kernelVersion);
  for (const version of ["5.14.0-99.el9.x86_64", `${kernelVersion}+debug`])
    tree.write(`/usr/lib/modules/${version}/vmlinuz`, kernelHeader("amd64"));
  assert.deepEqual(problems(tree), []);
  assert.equal(removeOlderKernels(tree).length, 2);
  assert.equal(onlyKernel(tree).version, kernelVersion);
});

test("a rebuild of a release is newer, and a flavor of it is not", (t) => {
  for (const [newest, ...others] of [
    ["6.12.74+deb13+1-amd64", "6.12.74+deb13-amd64", "6.12.74+deb13+1-rt-amd64"],
    [
      "5.14.0-611.5.1.el9_7.0.1.x86_64",
      "5.14.0-611.5.1.el9_7.x86_64",
      "5.14.0-611.5.1.el9_7.0.1.x86_64+debug",
    ],
    ["5.14.0-687.1.1.el9_8.aarch64", "5.14.0-611.5.1.el9_7.0.3.aarch64", "5.14.0-687.1.1.el9_8.aarch64+64k"],
  ]) {
    const tree = emptyTree(t);
    for (const version of [newest, ...others]) tree.write(`/usr/lib/modules/${version}/vmlinuz`, "");
    removeOlderKernels(tree);
    assert.equal(onlyKernel(tree).version, newest);
  }
});

test("an image's own initrd must be for its kernel", (t) => {
  const tree = fakeSystem(t);
  const checkWith = (version: string): void => {
    const file = {
      kind: "file",
      path: `/usr/lib/modules/${version}/modules.dep`,
      mode: 0o644,
      content: Buffer.alloc(0),
    };
    tree.write("/boot/initrd.img", zstdCompressSync(newcArchive([file]).subarray()));
    checkBootFiles(tree, "amd64", "it");
  };
  checkWith(kernelVersion);
  assert.throws(
    () => checkWith("5.1"),
    ({ errors }) => /for the kernel 5\.1, not/.test(errors[0].message),
  );
});

test("modules without their kernel are refused", (t) => {
  const tree = fakeSystem(t);
  tree.remove(`${modules}/vmlinuz`);
  assert.match(problems(tree).join("\n"), /no vmlinuz found.*install kernel-core$/);
});

test("a tree of the other architecture names the flag", (t) => {
  const found = problems(fakeSystem(t), "arm64");
  assert.equal(found.length, 2);
  for (const text of found) assert.match(text, /built for amd64, expected arm64; add --architecture amd64/);
});

for (const compress of [gzipSync, zstdCompressSync]) {
  test(`an arm64 kernel is unpacked for the loader after ${compress.name}`, (t) => {
    const tree = fakeSystem(t);
    tree.write("/usr/bin/bash", elfHeader(183));
    tree.remove(`${modules}/vmlinuz`);
    tree.write(`/boot/vmlinuz-${kernelVersion}`, compress(kernelHeader("arm64")), 0o600);
    tree.link("/boot/vmlinuz", `vmlinuz-${kernelVersion}`);
    tree.write(`/boot/initrd.img-${kernelVersion}`, "the distribution's own");
    assert.deepEqual(problems(tree, "arm64"), []);
    installKernel(tree, onlyKernel(tree));
    assert.deepEqual(tree.list("/boot"), ["vmlinuz"]);
    assert.deepEqual(tree.read("/boot/vmlinuz"), kernelHeader("arm64"));
    assert.deepEqual(problems(tree, "arm64"), []);
  });
}

test("an arm64 kernel that unpacks itself under UEFI is accepted as it is", (t) => {
  const tree = fakeSystem(t);
  const kernel = Buffer.alloc(256);
  kernel.write("MZ\0\0zimg");
  kernel.writeUInt32LE(0x40, 0x3c);
  kernel.write("5045000064aa", 0x40, "hex");
  tree.write("/usr/bin/bash", elfHeader(183));
  tree.write(`${modules}/vmlinuz`, kernel);
  assert.deepEqual(problems(tree, "arm64"), []);
});

test("zstd is used only if the kernel's configuration has it", (t) => {
  const tree = fakeSystem(t);
  tree.write(`${modules}/config`, "CONFIG_RD_ZSTD=y\n# CONFIG_SQUASHFS_ZSTD is not set\n");
  const kernel = onlyKernel(tree);
  assert.deepEqual(
    [readsZstd(tree, kernel, "RD_ZSTD"), readsZstd(tree, kernel, "SQUASHFS_ZSTD")],
    [true, false],
  );
  tree.remove(`${modules}/config`);
  assert.equal(readsZstd(tree, kernel, "RD_ZSTD"), true);
  assert.equal(readsZstd(tree, { ...kernel, version: "4.18.0-553.el8_10" }, "RD_ZSTD"), false);
});
