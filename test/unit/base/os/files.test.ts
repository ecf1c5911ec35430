import assert from "node:assert/strict";
import {
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import {
  listOrEmpty,
  readIfExists,
  readJson,
  readOrEmpty,
  replaceFile,
  replaceWith,
  replaceWithAsync,
  rotateLog,
} from "../../../../server/base/os/files.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

function oldFile(t: TestContext): { directory: string; file: string } {
  const directory = temporaryDirectory(t);
  const file = join(directory, "file");
  writeFileSync(file, "old");
  return { directory, file };
}

function contents(directory: string): Record<string, string> {
  return Object.fromEntries(readdirSync(directory).map((name) => [name, readOrEmpty(join(directory, name))]));
}

test("replaceFile writes a new inode and leaves no temporary file", (t) => {
  const { directory, file } = oldFile(t);
  linkSync(file, join(directory, "link"));
  replaceFile(file, "new");
  assert.deepEqual(contents(directory), { file: "new", link: "old" });
});

test("a given mode is exact, and the default mode follows the umask", (t) => {
  const { file } = oldFile(t);
  const umask = process.umask(0o027);
  t.after(() => process.umask(umask));
  replaceFile(file, "", { mode: 0o664 });
  assert.equal(statSync(file).mode & 0o7777, 0o664);
  replaceFile(file, "");
  assert.equal(statSync(file).mode & 0o7777, 0o640);
});

test("a failed write keeps the old file and removes the temporary one", async (t) => {
  const { directory, file } = oldFile(t);
  const fail = (draft: string): never => {
    writeFileSync(draft, "ne");
    throw new Error("interrupted");
  };
  assert.throws(() => replaceWith(file, fail), /interrupted/);
  await assert.rejects(
    replaceWithAsync(file, async (draft) => fail(draft)),
    /interrupted/,
  );
  assert.deepEqual(contents(directory), { file: "old" });
});

test("a failed rename removes the temporary file", (t) => {
  const directory = temporaryDirectory(t);
  mkdirSync(join(directory, "taken"));
  assert.throws(() => replaceFile(join(directory, "taken"), "new"), { code: "EISDIR" });
  assert.deepEqual(readdirSync(directory), ["taken"]);
});

test("a temporary file with a fixed name that a crash has left is replaced", (t) => {
  const { directory, file } = oldFile(t);
  writeFileSync(`${file}.new`, "left");
  replaceWith(file, (draft) => symlinkSync("nowhere", draft), `${file}.new`);
  assert.equal(readlinkSync(file), "nowhere");
  assert.deepEqual(readdirSync(directory), ["file"]);
});

test("replacing a file with a hard link to itself leaves no temporary file", (t) => {
  const { directory, file } = oldFile(t);
  replaceWith(file, (draft) => linkSync(file, draft));
  assert.deepEqual(contents(directory), { file: "old" });
});

test("concurrent writers do not mix their content", async (t) => {
  const { directory, file } = oldFile(t);
  const texts = ["a".repeat(1_000_000), "b".repeat(10)];
  await Promise.all(texts.map((text) => replaceWithAsync(file, (draft) => writeFile(draft, text))));
  assert.ok(texts.includes(readFileSync(file, "utf8")));
  assert.deepEqual(readdirSync(directory), ["file"]);
});

test("a log is rotated only if it would exceed its limit, and an empty or missing log never is", (t) => {
  const { directory, file } = oldFile(t);
  rotateLog(file, 5, 2);
  assert.deepEqual(contents(directory), { file: "old" });
  rotateLog(file, 5, 3);
  rotateLog(file, 5, 6);
  writeFileSync(file, "");
  rotateLog(file, 5, 6);
  assert.deepEqual(contents(directory), { file: "", "file.1": "old" });
});

test("only readIfExists reports a file that exists but cannot be read", (t) => {
  const { directory, file } = oldFile(t);
  assert.equal(readIfExists(file), "old");
  assert.equal(readIfExists(`${file}.missing`), undefined);
  assert.throws(() => readIfExists(directory), { code: "EISDIR" });
  assert.equal(readOrEmpty(directory), "");
  assert.deepEqual(listOrEmpty(file), []);
});

test("readJson returns undefined for a damaged file", (t) => {
  const { file } = oldFile(t);
  assert.equal(readJson(file), undefined);
  writeFileSync(file, "[1]");
  assert.deepEqual(readJson(file), [1]);
});
