import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { configReference, settingsReference } from "../../../docs/generator/configuration-page.ts";
import { generatedPages } from "../../../docs/generator/pages.ts";
import { root } from "./markdown.ts";

for (const [name, render] of Object.entries(generatedPages)) {
  test(`docs/${name} is up to date`, () => {
    const stored = readFileSync(join(root, "docs", name), "utf8");
    assert.ok(stored === render(), `docs/${name} is out of date; run npm run docs`);
  });
}

for (const [subject, { keys, descriptions }] of [
  ["configuration key", configReference()],
  ["node setting", settingsReference()],
] as const) {
  test(`every ${subject} has a description`, () => {
    assert.ok(keys.length > 40, `${keys.length} keys`);
    const undescribed = keys.filter(({ path, type }) => type !== undefined && !descriptions[path]);
    assert.deepEqual(
      undescribed.map(({ path }) => path),
      [],
    );
  });

  test(`every description of a ${subject} has a key`, () => {
    const paths = new Set(keys.map(({ path }) => path));
    assert.deepEqual(
      Object.keys(descriptions).filter((path) => !paths.has(path)),
      [],
    );
  });
}

test("types and defaults come from the schema", () => {
  const keys = new Map(configReference().keys.map(({ path, ...key }) => [path, key]));
  assert.deepEqual(keys.get("interface"), { type: "string", required: true, defaultValue: undefined });
  assert.deepEqual(keys.get("ports.http"), {
    type: "integer, 1 to 65535",
    required: false,
    defaultValue: 8080,
  });
  assert.deepEqual(keys.get("networks[].dns"), {
    type: "list of strings",
    required: false,
    defaultValue: undefined,
  });
});
