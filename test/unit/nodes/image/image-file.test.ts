import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import {
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { checkExport, exportVersion } from "../../../../server/nodes/image/transfer/export-file.ts";
import { isImageFile } from "../../../../server/nodes/image/transfer/image-file.ts";
import { type FileImport, importFile } from "../../../../server/nodes/image/transfer/import-file.ts";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { hostArchitecture } from "../../../../server/state/model/image-architecture.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { provision } from "../../cli/in-process.ts";

const version = "20260101-aaaaaaaa.2";
const quiet = { signal: new AbortController().signal, onProgress: () => undefined };

/** Writes one version with these fields in its manifest. `target` is a store that does not exist yet. */
function scene(t: TestContext, fields: object = {}) {
  const directory = temporaryDirectory(t);
  const [source, target, file] = [
    join(directory, "source"),
    join(directory, "target"),
    join(directory, "file"),
  ];
  const place = join(source, "debian-13", version);
  writeImageVersions(source, [version], hostArchitecture);
  writeFileSync(join(place, "rootfs/usr/data"), randomBytes(300_000));
  const manifest = JSON.parse(readFileSync(join(place, "manifest.json"), "utf8")) as object;
  const known = { inputsDigest: "a".repeat(64), builtAtMs: Date.UTC(2026, 0, 1) };
  writeFileSync(join(place, "manifest.json"), JSON.stringify({ ...manifest, ...known, ...fields }));
  const image = createImageCatalog(source).find(`debian-13@${version}`);
  assert.ok(image);
  const request = { file, name: "debian-13", architecture: hostArchitecture, store: target, tag: "current" };
  return {
    directory,
    source,
    target,
    file,
    place,
    image,
    write: () => exportVersion(image, file, quiet),
    read: (changes: Partial<FileImport> = {}) =>
      importFile({ ...request, ...quiet, environment: process.env, ...changes }),
  };
}

test("a version arrives with its name, files and unknown fields, and only once", async (t) => {
  const { target, place, file, write, read } = scene(t, { laterField: 7 });
  assert.equal(await write(), statSync(file).size);
  assert.equal(statSync(file).mode & 0o777, 0o600);
  const first = await read();
  assert.deepEqual([first.version.version, first.version.tags, first.cached], [version, ["current"], false]);
  const copy = join(target, "debian-13", version);
  assert.deepEqual(readFileSync(join(copy, "rootfs/usr/data")), readFileSync(join(place, "rootfs/usr/data")));
  assert.equal(statSync(copy).mode & 0o777, 0o700);
  assert.equal(statSync(join(copy, "initrd.img")).mode & 0o777, 0o600);
  assert.match(readFileSync(join(copy, "manifest.json"), "utf8"), /"laterField": 7/);
  const again = await read({ tag: "canary" });
  assert.deepEqual([again.version.tags, again.cached], [["canary", "current"], true]);
  assert.equal((await read({ name: "other" })).version.name, "other");
});

test("another build with the same name is kept, because nodes may run it", async (t) => {
  const { target, write, read } = scene(t);
  writeImageVersions(target, [version]);
  await write();
  assert.equal((await read()).version.version, "20260101-aaaaaaaa");
  assert.equal(createImageCatalog(target).list().length, 2);
});

test("a version that has lost a file is imported again", async (t) => {
  const { write, read } = scene(t);
  await write();
  rmSync((await read()).version.initrd);
  const { version: second, cached } = await read();
  assert.deepEqual([cached, second.tags, existsSync(second.initrd)], [false, ["current"], true]);
  assert.equal((await read()).cached, true);
});

test("a changed byte, a missing end and an added end are refused before the store exists", async (t) => {
  const { target, file, write, read } = scene(t);
  const size = await write();
  const whole = readFileSync(file);
  const refuses = async (bytes: Buffer, message: RegExp): Promise<void> => {
    writeFileSync(file, bytes);
    assert.ok(isImageFile(file));
    await assert.rejects(read(), { code: "invalid", message });
  };
  for (const at of [...Array.from({ length: 70 }).keys(), 1000, size - 1]) {
    const changed = Buffer.from(whole);
    changed.writeUInt8(whole.readUInt8(at) ^ 1, at);
    await refuses(changed, /is (?:damaged|incomplete): /);
  }
  for (const length of [4, 63, 64, 100, size - 1])
    await refuses(whole.subarray(0, length), new RegExp(`incomplete: it has (only )?${length} bytes`));
  await refuses(Buffer.concat([whole, Buffer.from("\n")]), /damaged: it has \d+ bytes instead of/);
  assert.equal(existsSync(target), false);
});

for (const [fields, message] of [
  [{ architecture: hostArchitecture === "amd64" ? "arm64" : "amd64" }, /has an image for \w+, not for /],
  [{ bytes: 2 ** 50 }, /GB free, but the version needs/],
  [{ inputsDigest: "/../../x" }, /manifest\.inputsDigest is invalid/],
  [{ kernelArguments: ["quiet\nshell"] }, /manifest\.kernelArguments is invalid/],
] as const) {
  test(`a file with ${JSON.stringify(fields)} is refused before the store exists`, async (t) => {
    const { target, write, read } = scene(t, fields);
    await write();
    await assert.rejects(read(), { message });
    assert.equal(existsSync(target), false);
  });
}

test("a file of a later format asks for an upgrade", async (t) => {
  const { file, write, read } = scene(t);
  await write();
  const bytes = readFileSync(file);
  bytes.write('{"formatVersion":2', 64);
  hash("sha256", bytes.subarray(64), "buffer").copy(bytes, 32);
  writeFileSync(file, bytes);
  await assert.rejects(read(), { message: /written by a newer Provision/, hint: "upgrade Provision" });
});

test("a kernel that is a link to another file of the head is refused", async (t) => {
  const { target, place, write, read } = scene(t);
  rmSync(join(place, "vmlinuz"));
  symlinkSync("/etc/passwd", join(place, "vmlinuz"));
  await write();
  await assert.rejects(read(), /its entry vmlinuz is missing or invalid/);
  assert.deepEqual(readdirSync(target, { recursive: true }), ["debian-13"]);
});

test("an interrupted export or import leaves nothing", async (t) => {
  const { directory, target, file, image, write, read } = scene(t);
  const interruptAt = (pattern: RegExp): Pick<FileImport, "signal" | "onProgress"> => {
    const controller = new AbortController();
    return {
      signal: controller.signal,
      onProgress: ({ phase }) => void (pattern.test(phase) && controller.abort()),
    };
  };
  await assert.rejects(exportVersion(image, file, interruptAt(/packing/)), /export was interrupted/);
  assert.deepEqual(readdirSync(directory), ["source"]);
  await write();
  await assert.rejects(read(interruptAt(/unpacking/)), /import was interrupted/);
  assert.deepEqual(readdirSync(target, { recursive: true }), ["debian-13"]);
});

test("an export checks the version, the target and the space first", async (t) => {
  const { directory, file, image, write } = scene(t);
  assert.throws(() => checkExport({ ...image, bytes: 2 ** 50 }, file, false), /free, but the file needs/);
  assert.throws(() => checkExport(image, join(directory, "none/file"), false), /directory does not exist/);
  await write();
  assert.throws(() => checkExport(image, file, false), /already exists/);
  assert.throws(() => checkExport(image, join(directory, "source"), true), /not a regular file/);
  rmSync(image.initrd);
  assert.throws(() => checkExport(image, file, true), /is incomplete/);
});

test("the commands move a version, and --keep-tag leaves an existing tag alone", async (t) => {
  const { directory, source, target } = scene(t);
  const exported = await provision([
    "export-image",
    `debian-13@${version}`,
    directory,
    "--image-store",
    source,
    "--json",
  ]);
  const { file } = JSON.parse(exported.stdout) as { file: string };
  assert.equal(file, join(directory, `debian-13-${version}-${hostArchitecture}.tar.zst`));
  const words = ["import-image", "debian-13", file, "--image-store", target, "--keep-tag"];
  assert.match((await provision([...words, "--dry-run"])).stdout, /would import it .*; would tag it current/);
  assert.equal(existsSync(target), false);
  writeImageVersions(target, ["20250101-bbbbbbbb"], hostArchitecture);
  symlinkSync("20250101-bbbbbbbb", join(target, "debian-13/current"));
  const { status, stdout } = await provision(words);
  assert.equal(status, 0);
  assert.match(
    stdout,
    /^imported .*\ndebian-13:current stays at 20250101-bbbbbbbb; to move it: provision promote-image/,
  );
  assert.equal(readlinkSync(join(target, "debian-13/current")), "20250101-bbbbbbbb");
});
