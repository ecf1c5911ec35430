import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { checkExport, exportVersion } from "../../server/nodes/image/transfer/export-file.ts";
import { importFile } from "../../server/nodes/image/transfer/import-file.ts";
import { appendHashTree } from "../../server/nodes/image/verity.ts";
import { createImageCatalog } from "../../server/nodes/image/versions.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const version = "20260101-aaaaaaaa";
const quiet = { signal: new AbortController().signal, onProgress: () => undefined };

/** Writes a version with a root file. Its manifest understates the size of its tree, so a disk fills up after the check for space. */
async function scene(t: TestContext) {
  const directory = temporaryDirectory(t);
  const place = join(directory, "debian-13", version);
  writeImageVersions(directory, [version]);
  writeFileSync(join(place, "rootfs/usr/data"), randomBytes(3_000_000));
  const [rootFile, manifest] = [join(place, "rootfs.squashfs"), join(place, "manifest.json")];
  writeFileSync(rootFile, randomBytes(8192));
  const verity = await appendHashTree(rootFile, quiet.signal);
  const fields = { verity, squashfsBytes: statSync(rootFile).size, inputsDigest: "a".repeat(64) };
  writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, "utf8")), ...fields }));
  const image = createImageCatalog(directory).find(`debian-13@${version}`);
  assert.ok(image);
  return { directory, rootFile, image, file: join(directory, "file") };
}

test("a disk that fills up during an export or import is reported, and nothing is left on it", async (t) => {
  const { directory, image, file } = await scene(t);
  const small = join(directory, "small");
  mkdirSync(small);
  await execa("mount", ["-t", "tmpfs", "-o", "size=1m", "none", small]);
  try {
    await assert.rejects(exportVersion(image, join(small, "file"), quiet), /cannot write .*no space left/);
    assert.deepEqual(readdirSync(small), []);
    await exportVersion(image, file, quiet);
    const request = { file, name: "debian-13", architecture: "amd64", store: small, tag: "current" } as const;
    await assert.rejects(importFile({ ...request, ...quiet, environment: process.env }), {
      hint: /the disk is full/,
    });
    assert.deepEqual(readdirSync(small, { recursive: true }), ["debian-13"]);
  } finally {
    await execa("umount", [small]);
  }
});

test("what a killed export or import has left on a full disk does not block the next one", async (t) => {
  const { directory, image, file } = await scene(t);
  await exportVersion(image, file, quiet);
  const small = join(directory, "small");
  mkdirSync(small);
  await execa("mount", ["-t", "tmpfs", "-o", "size=4m", "none", small]);
  const fill = (path: string): void =>
    assert.throws(() => writeFileSync(join(small, path), Buffer.alloc(5 * 1024 ** 2)), { code: "ENOSPC" });
  try {
    fill("file.provision-partial");
    checkExport(image, join(small, "file"), false);
    await exportVersion(image, join(small, "file"), quiet);
    rmSync(join(small, "file"));
    // No process has this start time.
    const workspace = `.building-${process.pid}-0`;
    mkdirSync(join(small, workspace));
    fill(`${workspace}/rootfs.squashfs`);
    const request = { file, name: "debian-13", architecture: "amd64", store: small, tag: "current" } as const;
    await importFile({ ...request, ...quiet, environment: process.env });
    assert.deepEqual(readdirSync(small), ["debian-13"]);
  } finally {
    await execa("umount", [small]);
  }
});

test("a version with a damaged root file is not exported", async (t) => {
  const { rootFile, image, file } = await scene(t);
  writeFileSync(rootFile, Buffer.alloc(16), { flag: "r+" });
  await assert.rejects(exportVersion(image, file, quiet), /root file of .* is damaged: block 0/);
  assert.equal(existsSync(file), false);
});
