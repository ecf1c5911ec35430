import assert from "node:assert/strict";
import { test } from "node:test";
import { differences } from "./compare.ts";
import { root } from "./sandbox/layout.ts";

const bin = `${root}/system/usr/local/bin`;
const template = `${root}/templates/motd.hbs`;

/** Compares two results of `restore --json`, which has the field `copies` only if a file differs. */
function compareRestores(recorded: string[], actual: string[]): string[] {
  const resultOf = (differingFiles: string[]) => ({
    json: { differingFiles, ...(differingFiles.length > 0 ? { copies: "restored" } : {}) },
  });
  return differences(resultOf(recorded), resultOf(actual), new Set([".json.copies"]));
}

test("a launcher may differ from its copy in a recorded backup", () => {
  assert.deepEqual(compareRestores([], [`${bin}/mexec`, `${bin}/provision`]), []);
  assert.deepEqual(compareRestores([template], [`${bin}/mon`, template]), []);
});

test("a site's file must not differ, even beside a launcher", () => {
  for (const file of [template, `${bin}/site-tool`, `${root}/power/provision`])
    assert.ok(compareRestores([], [`${bin}/provision`, file])[0]?.includes(file), file);
});

test("a site's file that a launcher has replaced must still be reported", () => {
  assert.deepEqual(compareRestores([`${bin}/mon`], [`${bin}/mon`, `${bin}/provision`]), []);
  assert.notDeepEqual(compareRestores([`${bin}/mon`], [`${bin}/provision`]), []);
});
