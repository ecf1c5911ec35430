import assert from "node:assert/strict";
import { readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import type { Tree } from "../../../../server/nodes/image/foreign-tree.ts";
import { initrdFeaturesPlace } from "../../../../server/nodes/image/initrd/initrd.ts";
import { onlyKernel } from "../../../../server/nodes/image/initrd/kernel.ts";
import { createRootFile } from "../../../../server/nodes/image/root-file.ts";
import { packSquashfs } from "../../../../server/nodes/image/squashfs.ts";
import { findDamage } from "../../../../server/nodes/image/verity.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { fakeSystem } from "../../../support/images/fake-system.ts";
import { flipByte, smallRootFile } from "../../../support/nfs/root-file.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const library = join(import.meta.dirname, "../../../../images/common/dracut/96provision/provision-root.sh");

async function pack(t: TestContext, tree: Tree) {
  const file = join(temporaryDirectory(t), "rootfs.squashfs");
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_: unknown, message: string) => void warnings.push(message) };
  const options = {
    epochSeconds: 0,
    signal: t.signal,
    environment: process.env,
    log,
  };
  return { ...(await createRootFile(tree, onlyKernel(tree), file, options)), file, warnings };
}

function addVerityModule(tree: Tree): void {
  tree.write(`${onlyKernel(tree).modules}/kernel/drivers/md/dm-verity.ko.xz`, "");
}

test("the same tree gives the same root file and root hash", async (t) => {
  const tree = fakeSystem(t);
  addVerityModule(tree);
  tree.write(initrdFeaturesPlace, "root-file\n");
  const [first, second] = [await pack(t, tree), await pack(t, tree)];
  assert.deepEqual([first.initrdFeatures, first.warnings], [["root-file"], []]);
  assert.ok(first.verity);
  assert.deepEqual(second.verity, first.verity);
  assert.ok(readFileSync(first.file).equals(readFileSync(second.file)));
  assert.equal(first.squashfsBytes, statSync(first.file).size);
  assert.equal(statSync(first.file).mode & 0o777, 0o600);
});

test("an image whose kernel or initrd cannot use dm-verity gets no hash tree, and a warning names the reason", async (t) => {
  const tree = fakeSystem(t);
  const oldInitrd = await pack(t, tree);
  assert.equal(oldInitrd.verity, undefined);
  assert.match(
    oldInitrd.warnings.join(),
    /initrd .* cannot open a root file, so nodes mount the image's directory/,
  );
  tree.write(initrdFeaturesPlace, "root-file\n");
  const noModule = await pack(t, tree);
  assert.equal(noModule.verity, undefined);
  assert.match(noModule.warnings.join(), /has no module dm-verity/);
});

test("a file that mksquashfs cannot read is an error, and not an empty file", async (t) => {
  const tree = fakeSystem(t);
  tree.write("/opt/closed", "text");
  tree.setMode("/opt/closed", 0);
  const directory = temporaryDirectory(t);
  // Without its capabilities, root cannot read the file either.
  const prefix = process.getuid?.() === 0 ? "setpriv --bounding-set=-all --inh-caps=-all" : "";
  const script = `#!/bin/sh\nPATH='${process.env.PATH}' exec ${prefix} mksquashfs "$@"\n`;
  writeFileSync(join(directory, "mksquashfs"), script, { mode: 0o755 });
  const job = { root: tree.root, file: join(directory, "squashfs"), first: [], epochSeconds: 0, zstd: true };
  await assert.rejects(
    packSquashfs({ ...job, signal: t.signal, environment: { PATH: directory } }),
    /Failed to read file .*opt\/closed/,
  );
});

test("the head finds a changed byte anywhere in a root file, and a missing end", async (t) => {
  const file = join(temporaryDirectory(t), "rootfs.squashfs");
  const verity = await smallRootFile(file);
  const { size } = statSync(file);
  assert.equal(await findDamage(file, verity, size), undefined);
  for (const position of [
    0,
    500_000,
    verity.dataBytes - 1,
    verity.dataBytes,
    verity.dataBytes + 4096,
    size - 1,
  ]) {
    await flipByte(file, position);
    assert.ok(await findDamage(file, verity, size), `byte ${position}`);
    await flipByte(file, position);
  }
  await flipByte(file, 500_000);
  assert.equal(await findDamage(file, verity, size), "block 122 does not match its checksum");
  await flipByte(file, 500_000);
  for (const length of [size - 4096, 1000]) {
    truncateSync(file, length);
    assert.ok(await findDamage(file, verity, size), `${length} bytes`);
  }
});

test("the initrd expects the size that veritysetup gives a root file", async (t) => {
  const file = join(temporaryDirectory(t), "rootfs.squashfs");
  const { dataBytes } = await smallRootFile(file);
  const { stdout } = await execa("sh", ["-c", `. ${library}; provision_root_bytes ${dataBytes}`]);
  assert.equal(Number(stdout), statSync(file).size);
});

test("the initrd names the first damaged block of the root file that it opened last", async () => {
  const damageIn = async (...lines: string[]): Promise<string> => {
    const script = `dmesg() { echo "$LOG"; }; . ${library}; provision_root_damage`;
    const env = { LOG: lines.map((line) => `[    9.1] ${line}`).join("\n") };
    return (await execa("sh", ["-c", script], { env, reject: false })).stdout;
  };
  const opening = "provision: opening the root file";
  const corrupted = (block: string): string => `device-mapper: verity: 7:0: ${block} is corrupted`;
  assert.equal(await damageIn(opening, corrupted("data block 0"), opening), "");
  assert.equal(
    await damageIn(opening, corrupted("metadata block 12"), corrupted("data block 3")),
    "the root file is damaged: metadata block 12 does not match its checksum",
  );
});

test("the root file gets a decompressor for each CPU where the kernel offers that choice", async () => {
  const mountedWith = async (rejected: string): Promise<string> => {
    const script = `. ${library}; modprobe() { :; }; getarg() { false; }
      mount() { case $4 in *${rejected}*) return 32 ;; esac; echo "$4"; }
      provision_open_root file /sysroot`;
    return (await execa("sh", ["-c", script])).stdout;
  };
  assert.equal(await mountedWith("nothing"), "ro,loop,threads=percpu");
  assert.equal(await mountedWith("threads="), "ro,loop");
});
