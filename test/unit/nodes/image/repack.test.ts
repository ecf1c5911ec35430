import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { linkSync, readFileSync, rmSync, statSync, truncateSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { attributesOf, setAttribute } from "../../../../server/nodes/image/file-attributes.ts";
import type { Tree } from "../../../../server/nodes/image/foreign-tree.ts";
import { initrdFeaturesPlace } from "../../../../server/nodes/image/initrd/initrd.ts";
import { onlyKernel } from "../../../../server/nodes/image/initrd/kernel.ts";
import { createRootFile, readRootFile } from "../../../../server/nodes/image/root-file.ts";
import { packSquashfs } from "../../../../server/nodes/image/squashfs/pack.ts";
import { sealTree } from "../../../../server/nodes/image/tree.ts";
import { findDamage } from "../../../../server/nodes/image/verity.ts";
import { fakeSystem, modules } from "../../../support/images/fake-system.ts";
import { flipByte } from "../../../support/nfs/root-file.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

/** Returns bytes that cannot be compressed, so that a squashfs has them as they are. */
const noise = (seed: string, outputLength: number): Buffer =>
  createHash("shake128", { outputLength }).update(seed).digest();

const block = 128 * 1024;
const epochSeconds = 1_700_000_000;
const isRoot = process.getuid?.() === 0;

function system(t: TestContext): Tree {
  const tree = fakeSystem(t);
  tree.write(`${modules}/kernel/drivers/md/dm-verity.ko.xz`, "");
  tree.write(initrdFeaturesPlace, "root-file\n");
  tree.write("/opt/large", noise("large", 20 * block + 5));
  for (let index = 0; index < 100; index += 1) tree.write(`/opt/small/${index}`, noise(`${index}`, 20_000));
  return tree;
}

/** Creates a root file, and counts the bytes that mksquashfs gets. `meanwhile` runs after the tree and the parent have been read. */
async function pack(t: TestContext, tree: Tree, parent?: object, meanwhile?: () => Promise<void>) {
  const directory = temporaryDirectory(t);
  const [squashfs, sizes] = [join(directory, "rootfs.squashfs"), join(directory, "sizes")];
  const script = `#!/bin/sh\nfind "$1" -type f -printf '%s\\n' >>${sizes}\nPATH='${process.env.PATH}' exec mksquashfs "$@"\n`;
  writeFileSync(join(directory, "mksquashfs"), script, { mode: 0o755 });
  writeFileSync(sizes, "");
  const { fileDigests } = await sealTree(tree.root, epochSeconds, () => undefined, t.signal);
  const environment = { PATH: `${directory}:${process.env.PATH}` };
  using reading = readRootFile(parent, t.signal);
  const earlier = await reading.contents;
  await meanwhile?.();
  const options = { epochSeconds, signal: t.signal, environment, log: silentLog, earlier, fileDigests };
  const fields = await createRootFile(tree, onlyKernel(tree), squashfs, options);
  assert.equal(await findDamage(squashfs, fields.verity, fields.squashfsBytes), undefined);
  const lines = readFileSync(sizes, "utf8").split("\n");
  return { ...fields, squashfs, compressedBytes: lines.reduce((sum, line) => sum + Number(line), 0) };
}

/** Describes the files of a root file as unsquashfs extracts them. */
async function contentsOf(t: TestContext, { squashfs }: { squashfs: string }) {
  const root = join(temporaryDirectory(t), "root");
  await execa("unsquashfs", ["-quiet", "-no-progress", "-d", root, squashfs]);
  const { stdout } = await execa("find", [root, "-printf", String.raw`%P %M %n %U %G %T@ %l\n`]);
  const { fileDigests } = await sealTree(root, epochSeconds, () => undefined, t.signal);
  const attributes = [...fileDigests.keys(), "opt"].map((name) => attributesOf(join(root, name)));
  return { entries: stdout.split("\n").sort(), fileDigests, attributes };
}

for (const [compression, config] of [
  ["zstd", "CONFIG_SQUASHFS_ZSTD=y\n"],
  ["gzip", "CONFIG_SQUASHFS=y\n"],
]) {
  test(`after each change, a root file with ${compression} has the files that mksquashfs would pack`, async (t) => {
    const tree = system(t);
    tree.write(`${modules}/config`, config);
    const at = (name: string): string => join(tree.root, name);
    const changes = [
      async () => {
        for (const bytes of [0, 1, block - 1, block, block + 1, 3 * block])
          tree.write(`/opt/size-${bytes}`, "text\n".repeat(block).slice(0, bytes), 0o4750);
        tree.write("/opt/holes", "start");
        truncateSync(at("opt/holes"), 5 * block + 7);
        for (let index = 0; index < 400; index += 1)
          tree.link(`/opt/many/${"é".repeat(30)}${index}`, `${index}`);
        tree.makeDirectory("/opt/empty", 0o1777);
        tree.write("/boot/initrd.img", "left out");
        tree.write("/usr/lib/firmware/intel-ucode/06-55-04", "left out");
        tree.write("/opt/copy", tree.read("/opt/large"));
        linkSync(at("opt/small/1"), at("etc/second-name"));
        await execa("mkfifo", [at("opt/fifo")]);
        for (const name of ["opt", "opt/copy", "opt/size-1"])
          setAttribute(at(name), "user.a", Buffer.from("same"));
        setAttribute(at("opt/copy"), "user.b", noise("attribute", 300));
        // Only root can create the remaining kinds.
        if (!isRoot) return;
        await execa("mknod", [at("opt/device"), "c", "259", "300"]);
        const capability = Buffer.from("0100000200200000000000000000000000000000", "hex");
        setAttribute(at("opt/copy"), "security.capability", capability);
        setAttribute(at("opt/copy"), "security.selinux", Buffer.from("system_u:object_r:bin_t:s0\0"));
      },
      async () => {
        // Only the contents show this edit.
        tree.write("/opt/small/50", noise("other", 20_000));
        tree.remove("/opt/large");
        tree.setMode("/opt/small/2", 0o600);
        utimesSync(at("opt/small/3"), 5, 5);
        utimesSync(at("opt/small/4"), new Date(-1500), new Date(-1500));
        // Only the listed name is left out.
        linkSync(at("boot/initrd.img"), at("opt/initrd"));
      },
    ];
    let version = await pack(t, tree);
    for (const change of changes) {
      await change();
      version = await pack(t, tree, version);
      const whole = await pack(t, tree);
      assert.ok(version.compressedBytes < whole.compressedBytes / 2);
      assert.deepEqual(await contentsOf(t, version), await contentsOf(t, whole));
    }
  });
}

test("a change compresses only the new contents, and the files that shared a block with a removed one", async (t) => {
  const tree = system(t);
  const base = await pack(t, tree);
  tree.write("/opt/new", noise("new", 300_000));
  tree.write("/opt/renamed", tree.read("/opt/large"));
  tree.remove("/opt/large");
  const added = await pack(t, tree, base);
  assert.equal(added.compressedBytes, 300_000);

  const secret = tree.read("/opt/small/42").subarray(0, 64);
  tree.remove("/opt/small/42");
  const removed = await pack(t, tree, added);
  assert.ok(removed.compressedBytes > 0 && removed.compressedBytes < block);
  assert.deepEqual(
    [added, removed].map(({ squashfs }) => readFileSync(squashfs).includes(secret)),
    [true, false],
  );
  assert.ok(statSync(removed.squashfs).size <= statSync((await pack(t, tree)).squashfs).size + 4096);
});

test("a root file that is damaged, missing or compressed in another way supplies no blocks", async (t) => {
  const tree = system(t);
  const base = await pack(t, tree);
  const assertPacksAll = async (): Promise<void> =>
    assert.deepEqual((await pack(t, tree, base)).verity, (await pack(t, tree)).verity);
  tree.write(`${modules}/config`, "CONFIG_SQUASHFS=y\n");
  await assertPacksAll();
  tree.remove(`${modules}/config`);
  await flipByte(base.squashfs, 1_000_000);
  await assertPacksAll();
  rmSync(base.squashfs);
  await assertPacksAll();
});

test("damage to a root file after its check does not reach the next one", async (t) => {
  const tree = system(t);
  const base = await pack(t, tree);
  for (const name of ["/opt/large", "/opt/small/42"]) {
    const position = readFileSync(base.squashfs).indexOf(tree.read(name).subarray(0, 64));
    const damage = (): Promise<void> => flipByte(base.squashfs, position);
    await assert.rejects(pack(t, tree, base, damage), /rootfs.squashfs changed while it was read/);
    await damage();
  }
});

test("a file that mksquashfs cannot read is an error, and not an empty file", async (t) => {
  const tree = system(t);
  tree.setMode("/opt/large", 0);
  const directory = temporaryDirectory(t);
  // Without its capabilities, root cannot read the file either.
  const prefix = isRoot ? "setpriv --bounding-set=-all --inh-caps=-all" : "";
  const script = `#!/bin/sh\nPATH='${process.env.PATH}' exec ${prefix} mksquashfs "$@"\n`;
  writeFileSync(join(directory, "mksquashfs"), script, { mode: 0o755 });
  const job = { root: tree.root, file: join(directory, "squashfs"), first: [], epochSeconds, zstd: true };
  await assert.rejects(
    packSquashfs({ ...job, signal: t.signal, environment: { PATH: directory } }),
    /Failed to read file .*opt\/large/,
  );
});
