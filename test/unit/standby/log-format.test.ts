import assert from "node:assert/strict";
import { test } from "node:test";
import { valueBytes } from "../../../server/standby/keys.ts";
import { type Change, encodeBatch, LogDecoder } from "../../../server/standby/log-format.ts";

const small: Change = { number: 2, writes: [{ sql: "a", rows: [["line\nbreak", 1.5, null]] }] };

function decode(entries: Iterable<Buffer>): Change[] {
  const decoder = new LogDecoder();
  return [...entries].flatMap((entry) => [...decoder.decode(entry)]);
}

test("a value larger than an entry is reassembled, wherever the cut falls", () => {
  for (let extra = -60; extra < 4; extra++) {
    const value = `${"x".repeat(valueBytes + extra)}€€€€`;
    const changes: Change[] = [{ number: 1, writes: [{ sql: "a", rows: [[value]] }] }, { leases: [] }, small];
    const entries = [...encodeBatch(changes)];
    assert.ok(entries.every(({ length }) => length <= valueBytes + 1));
    assert.deepEqual(decode(entries), changes);
  }
});

test("a change whose last entry is missing has no effect, and the next batch is read", () => {
  const rows = Array.from({ length: 10_000 }, (_, index) => [String(index).padEnd(100)]);
  const entries = [...encodeBatch([{ number: 2, writes: [{ sql: "b", rows }] }])];
  assert.ok(entries.length > 3);
  for (let kept = 1; kept < entries.length; kept++) {
    assert.deepEqual(decode([...entries.slice(0, kept), ...encodeBatch([small])]), [small]);
  }
});
