import assert from "node:assert/strict";
import { test } from "node:test";
import { applyDelta, maxDeltaContentBytes } from "../../../../common/delta.ts";
import { DeltaCache } from "../../../../server/base/lib/delta-cache.ts";
import { makeDelta } from "../../../../server/base/lib/make-delta.ts";
import { seededBytes, seededRandom } from "../../../support/general/seed.ts";

test("a delta restores the content after any edits of text or binary data", async () => {
  const random = seededRandom();
  const below = (limit: number): number => Math.floor(random() * limit);
  const kinds = [
    seededBytes,
    (length: number) => Buffer.alloc(length, "a"),
    (length: number) => Buffer.alloc(length, "\n"),
    (length: number) => Buffer.alloc(length, "the same line, again and again\n"),
    (length: number) => Buffer.from(seededBytes(length).toString("hex").replaceAll("00", "}")),
  ];
  for (let round = 0; round < 200; round++) {
    const make = kinds[round % kinds.length] as (length: number) => Buffer;
    const base = make(below(4) * below(5000));
    let content = base;
    for (let edits = below(5); edits > 0; edits--) {
      const [from, to] = [below(content.length + 1), below(content.length + 1)];
      content = Buffer.concat([content.subarray(0, from), make(below(2) * below(100)), content.subarray(to)]);
    }
    assert.deepEqual(applyDelta(await makeDelta(content, base), base), content, `round ${round}`);
    assert.deepEqual(applyDelta(await makeDelta(content)), content, `round ${round}`);
  }
});

test("scattered and moved lines cost only their own bytes", async () => {
  const lines = Array.from({ length: 5000 }, () => `${seededBytes(30).toString("hex")}\n`);
  const changed = [...lines.slice(2500), ...lines.slice(0, 2500)].map((line, at) =>
    at % 500 === 0 ? `new ${line}` : line,
  );
  const delta = await makeDelta(Buffer.from(changed.join("")), Buffer.from(lines.join("")));
  assert.ok(delta.length < 1000, `${delta.length} bytes`);
});

test("a change of a large file costs little, also if the file begins like a dictionary of Zstandard", async () => {
  const base = Buffer.from(seededBytes(3_000_000).toString("hex"));
  base.writeUInt32LE(0xec_30_a4_37);
  const content = Buffer.concat([base.subarray(0, 1000), Buffer.from("new"), base.subarray(1000)]);
  const delta = await makeDelta(content, base);
  assert.ok(delta.length < 1000, `${delta.length} bytes`);
  assert.equal(applyDelta(delta, base)?.equals(content), true);
});

test("a result may have the largest size, but no more", async () => {
  const content = Buffer.alloc(maxDeltaContentBytes + 1);
  assert.equal(applyDelta(await makeDelta(content.subarray(1)))?.length, maxDeltaContentBytes);
  assert.equal(applyDelta(await makeDelta(content)), undefined);
});

test("another base, or a damaged delta, gives no result", async () => {
  const base = seededBytes(10_000);
  const delta = await makeDelta(Buffer.concat([base, Buffer.from("more")]), base);
  assert.equal(applyDelta(delta, seededBytes(10_000)), undefined);
  assert.equal(applyDelta(delta), undefined);
  for (let length = 0; length < delta.length; length++)
    assert.equal(applyDelta(delta.subarray(0, length), base), undefined);
});

test("the cache makes a delta once, and drops the versions that were used least recently", async () => {
  const cache = new DeltaCache(3500);
  const content = seededBytes(1000);
  for (const digest of ["a", "b"]) cache.keep("hosts", digest, Buffer.concat([content, Buffer.from(digest)]));
  cache.keep("other", "c", content);
  const first = await cache.deltaTo("b", ["unknown", "c", "a"]);
  assert.equal(first?.base, "a");
  assert.equal((await cache.deltaTo("b", ["a"]))?.delta, first?.delta);
  cache.keep("hosts", "d", content);
  assert.equal(cache.deltaTo("c", []), undefined);
  assert.equal((await cache.deltaTo("d", ["a"]))?.base, "a");
});
