import assert from "node:assert/strict";
import { constants } from "node:buffer";
import { test } from "node:test";
import { columnDigest } from "../../../../../server/nodes/overlay/files/inventory-digests.ts";
import type { ListedNode } from "../../../../../server/nodes/overlay/files/listed-node.ts";

const digestOf = (values: readonly unknown[]): string =>
  columnDigest(values as readonly ListedNode[], "column", (value) => value);

test("a large variable that 5,000 nodes inherit has a digest, although no string could hold all copies", () => {
  const keys = Array.from({ length: 200 }, (_, at) => `ssh-rsa ${"A".repeat(600)} user${at}`);
  const column = Array.from({ length: 5000 }, () => keys);
  assert.ok(JSON.stringify(keys).length * column.length > constants.MAX_STRING_LENGTH);
  assert.notEqual(digestOf(column), digestOf(column.with(4999, keys.slice(1))));
});

test("a digest depends on the values and their order, and not on which of them are one object", () => {
  const list = ["a"];
  assert.equal(digestOf([list, list]), digestOf([["a"], ["a"]]));
  const columns = [
    [1, 23],
    [12, 3],
    [23, 1],
    ["1", 23],
    [undefined, 1],
    [1, undefined],
  ];
  assert.equal(new Set(columns.map(digestOf)).size, columns.length);
});
