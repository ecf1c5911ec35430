import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync, zstdCompressSync } from "node:zlib";
import {
  firmwareFiles,
  modprobeSettings,
  standardModules,
  vendorDrivers,
} from "../../../../server/nodes/image/initrd/initrd-modules.ts";
import { bootableKernel, onlyKernel } from "../../../../server/nodes/image/initrd/kernel.ts";
import { microcodeEntries } from "../../../../server/nodes/image/initrd/microcode.ts";
import {
  isIndexCurrent,
  readModuleIndex,
  withDependencies,
} from "../../../../server/nodes/image/initrd/module-index.ts";
import { fakeSystem, kernelHeader, kernelVersion, modules } from "../../../support/images/fake-system.ts";

test("the initrd gets NIC drivers with all that they load, also a vendor's, but no switch drivers", (t) => {
  const tree = fakeSystem(t);
  tree.write(
    `${modules}/modules.dep`,
    `kernel/drivers/net/ethernet/broadcom/bnx2x/bnx2x.ko.xz: kernel/lib/libcrc32c.ko.xz
kernel/lib/libcrc32c.ko.xz:
kernel/arch/x86/crypto/crc32c-fast.ko.xz:
weak-updates/mlnx/mlx5_core.ko: weak-updates/mlnx/mlx_compat.ko
weak-updates/mlnx/mlx_compat.ko:
kernel/drivers/net/ethernet/mellanox/mlxsw/mlxsw_spectrum.ko.xz:
kernel/drivers/clk/clk-board.ko.xz:
kernel/sound/core/snd.ko.xz:
`,
  );
  tree.write(`${modules}/modules.softdep`, "# Soft dependencies\nsoftdep libcrc32c pre: crc32c\n");
  tree.write(`${modules}/modules.alias`, "alias crc32c crc32c_fast\nalias pci:v* snd\n");
  const index = readModuleIndex(tree, onlyKernel(tree));
  const selected = (architecture: "amd64" | "arm64") =>
    withDependencies(index, ["mlx5_core", ...standardModules(index, architecture)]).map(({ name }) => name);
  assert.deepEqual(selected("amd64"), ["bnx2x", "crc32c_fast", "libcrc32c", "mlx5_core", "mlx_compat"]);
  assert.ok(selected("arm64").includes("clk_board"));
});

test("a NIC driver from DKMS is recognised by its symbols", (t) => {
  const tree = fakeSystem(t);
  tree.write(`${modules}/updates/dkms/r8125.ko.zst`, zstdCompressSync("\0alloc_etherdev_mqs\0"));
  tree.write(`${modules}/updates/dkms/nvidia.ko`, "\0pci_resize_resource\0");
  tree.write(`${modules}/modules.dep`, "updates/dkms/r8125.ko.zst:\nupdates/dkms/nvidia.ko:\n");
  const kernel = onlyKernel(tree);
  assert.deepEqual(vendorDrivers(tree, kernel, readModuleIndex(tree, kernel)), ["r8125"]);
});

test("an index is outdated if it lacks a module or names a missing file", (t) => {
  const tree = fakeSystem(t);
  const kernel = onlyKernel(tree);
  assert.equal(isIndexCurrent(tree, kernel), false);
  const files = tree.filesBelow(`${modules}/kernel`).map((file) => file.slice(modules.length + 1));
  tree.write(`${modules}/modules.dep`, files.map((file) => `${file}:\n`).join(""));
  tree.write(`${modules}/modules.dep.bin`, "");
  assert.equal(isIndexCurrent(tree, kernel), true);
  tree.write(`${modules}/extra/new.ko`, "");
  assert.equal(isIndexCurrent(tree, kernel), false);
  for (const place of ["extra", "kernel/fs/nfs/nfs.ko.xz"]) tree.remove(`${modules}/${place}`);
  assert.equal(isIndexCurrent(tree, kernel), false);
});

test("firmware is found compressed, behind links, by wildcard, and in the kernel's order", (t) => {
  const tree = fakeSystem(t);
  for (const file of [
    "ice/ice-1.3.pkg.xz",
    "qed/a.bin.zst",
    "qed/b.bin",
    "qed/README",
    "tg3.bin",
    `${kernelVersion}/tg3.bin`,
  ])
    tree.write(`/usr/lib/firmware/${file}`, "");
  tree.link("/usr/lib/firmware/ice/ice.pkg.xz", "/lib/firmware/ice/ice-1.3.pkg.xz");
  const find = (name: string): string[] => firmwareFiles(tree, onlyKernel(tree), name);
  assert.deepEqual(find("ice/ice.pkg"), ["ice/ice.pkg.xz"]);
  assert.deepEqual(find("qed/*.bin"), ["qed/a.bin.zst", "qed/b.bin"]);
  assert.deepEqual(find("tg3.bin"), [`${kernelVersion}/tg3.bin`]);
  assert.deepEqual([find("absent.bin"), find("../os-release")], [[], []]);
});

test("module options reach the initrd, and commands do not", (t) => {
  const tree = fakeSystem(t);
  tree.write("/usr/lib/modprobe.d/a.conf", "options ixgbe replaced=1\n");
  tree.write(
    "/etc/modprobe.d/a.conf",
    "options ixgbe \\\nallow_unsupported_sfp=1\ninstall squashfs /bin/false\n",
  );
  tree.write("/etc/modprobe.d/b.conf.rpmsave", "blacklist e1000\n");
  assert.equal(modprobeSettings(tree), "options ixgbe  allow_unsupported_sfp=1\n");
});

test("microcode is unpacked and joined, with each of Intel's updates once", (t) => {
  const tree = fakeSystem(t);
  const update = (mark: number): Buffer => {
    const bytes = Buffer.alloc(1024, mark);
    bytes.writeUInt32LE(bytes.length, 32);
    return bytes;
  };
  const intel = "/usr/share/microcode_ctl/ucode_with_caveats/intel/intel-ucode";
  tree.write(`${intel}/06-8f-07`, Buffer.concat([update(1), update(2)]));
  tree.write(`${intel}/06-8f-08`, update(2));
  tree.write("/usr/lib/firmware/amd-ucode/microcode_amd_fam19h.bin.zst", zstdCompressSync("amd"));
  tree.write("/usr/lib/firmware/amd-ucode/README", "text");
  assert.deepEqual(
    microcodeEntries(tree).map((entry) => [entry.path, entry.kind === "file" && entry.content]),
    [
      ["/kernel/x86/microcode/AuthenticAMD.bin", Buffer.from("amd")],
      ["/kernel/x86/microcode/GenuineIntel.bin", Buffer.concat([update(1), update(2)])],
    ],
  );
});

test("Enterprise Linux's microcode for single models is included unless it is off by default", (t) => {
  const tree = fakeSystem(t);
  const add = (directory: string, config: string, mark: number): void => {
    const place = `/usr/share/microcode_ctl/ucode_with_caveats/${directory}`;
    const update = Buffer.alloc(1024, mark);
    update.writeUInt32LE(update.length, 32);
    tree.write(`${place}/config`, config);
    tree.write(`${place}/intel-ucode/06-55-04`, update);
  };
  add("intel", "vendor GenuineIntel\n", 1);
  add("intel-06-4f-01", "model GenuineIntel 06-4f-01\ndisable early late\n", 2);
  add("intel-06-55-04", "model GenuineIntel 06-55-04\n#disable early late\ndisable late\n", 3);
  const [entry] = microcodeEntries(tree);
  assert.ok(entry?.kind === "file");
  assert.deepEqual(new Set(entry.content.subarray().filter((_, at) => at % 1024 === 0)), new Set([1, 3]));
});

test("an arm64 kernel that decompresses itself is unpacked for kexec, or else kept", (t) => {
  const tree = fakeSystem(t);
  const inner = kernelHeader("arm64");
  inner.write("MZ");
  const served = (payload: Buffer): Buffer => {
    const header = Buffer.alloc(512);
    header.write("MZ\0\0zimg");
    header.writeUInt32LE(header.length, 8);
    header.writeUInt32LE(payload.length, 12);
    tree.write("/boot/vmlinuz", Buffer.concat([header, payload, Buffer.from("signature")]));
    return bootableKernel(tree, "/boot/vmlinuz");
  };
  for (const compress of [gzipSync, zstdCompressSync]) assert.deepEqual(served(compress(inner)), inner);
  for (const payload of [Buffer.from("another compression"), gzipSync(inner).subarray(0, 20)])
    assert.deepEqual(served(payload), tree.read("/boot/vmlinuz"));
});
