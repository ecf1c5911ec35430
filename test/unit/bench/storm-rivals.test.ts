import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { readNewcArchive } from "../../../server/base/lib/cpio.ts";
import { cachedImageArchive } from "../../bench/image-archive.ts";
import { op } from "../../bench/nfs-compounds.ts";
import { traceOf, withReads } from "../../bench/nfs-trace.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

const words = (...values: number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer).swap32();
const opaque = (text: string): Buffer =>
  Buffer.concat([words(text.length), Buffer.from(text), Buffer.alloc(-text.length & 3)]);

/** Encodes a successful NFSv4.1 COMPOUND. Each operation has its code, its arguments and its result. */
function exchange(...operations: [number, Buffer?, Buffer?][]): { call: Buffer; reply: Buffer } {
  const none = Buffer.alloc(0);
  const calls = operations.flatMap(([code, args = none]) => [words(code), args]);
  const results = operations.flatMap(([code, , result = none]) => [words(code, 0), result]);
  return {
    call: Buffer.concat([words(1, 0, 2, 100_003, 4, 1, 0, 0, 0, 0, 0, 1, operations.length), ...calls]),
    reply: Buffer.concat([words(1, 1, 0, 0, 0, 0, 0, 0, operations.length), ...results]),
  };
}

/** Returns the trace of a client that finds /store/root and reads these parts of it. */
function traceWith(...reads: [offset: number, bytes: number][]) {
  const found = exchange(
    [op.putrootfh],
    [op.lookup, opaque("store")],
    [op.lookup, opaque("root")],
    [op.getfh, undefined, opaque("handle")],
  );
  const reading = reads.map(([offset, bytes]) =>
    exchange(
      [op.putfh, opaque("handle")],
      [op.read, words(0, 0, 0, 0, 0, offset, bytes), Buffer.concat([words(0), opaque("x".repeat(bytes))])],
    ),
  );
  return traceOf([found, ...reading], "/store");
}

test("a trace lists the parts of files that were read", () => {
  assert.deepEqual(traceWith([4096, 10], [0, 7]).reads, [
    { path: "/store/root", offset: 4096, bytes: 10 },
    { path: "/store/root", offset: 0, bytes: 7 },
  ]);
});

test("a trace with replaced reads equals a recording of those reads", () => {
  const replaced = withReads(traceWith([4096, 10], [0, 7]).bytes, { requests: 3, bytes: 60 });
  assert.deepEqual(replaced, traceWith([0, 20], [20, 20], [40, 20]).bytes);
});

test("the image's archive lacks the omitted paths, and is packed only once", async (t) => {
  const directory = temporaryDirectory(t);
  const [root, file] = [join(directory, "root"), join(directory, "image.gz")];
  mkdirSync(join(root, "ucode"), { recursive: true });
  for (const name of ["node", "nodes", "ucode/intel"]) writeFileSync(join(root, name), name);
  await cachedImageArchive(root, ["node", "ucode"], file);
  await cachedImageArchive(root, [], file);
  const { files } = readNewcArchive(gunzipSync(readFileSync(file)));
  assert.deepEqual(
    files.map(({ path }) => path),
    ["/nodes"],
  );
});
