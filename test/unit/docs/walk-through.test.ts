import assert from "node:assert/strict";
import { test } from "node:test";
import {
  documentedCommands,
  firstWalkThrough,
  mpiWalkThrough,
} from "../../support/installation/documented-commands.ts";
import { pages } from "./markdown.ts";

const first = documentedCommands(firstWalkThrough);

test("the tutorial leads from a bare head to a job in at most 12 commands", () => {
  assert.equal(first[0], "scripts/setup");
  assert.match(first.at(-1) ?? "", /mexec/);
  assert.ok(first.length <= 12, first.join("\n"));
});

test("the README links to the tutorial, and no other page repeats its steps", () => {
  const init = first.find((line) => line.startsWith("provision init ")) ?? assert.fail("no init");
  assert.deepEqual(
    pages.filter(({ text }) => text.includes(init)).map(({ file }) => file),
    ["docs/tutorial.md"],
  );
  assert.match(pages.find(({ file }) => file === "README.md")?.prose ?? "", /\]\(docs\/tutorial\.md\)/);
});

test("the tutorial leads from a bare head to an MPI job with accounting in at most 15 commands", () => {
  const setup = first.filter((command) => !/check-rack|mexec/.test(command));
  const commands = [...setup, ...documentedCommands(mpiWalkThrough)];
  assert.match(commands.at(-1) ?? "", /sacct/);
  assert.ok(commands.length <= 15, `${commands.length} commands`);
});
