import assert from "node:assert/strict";
import { test } from "node:test";
import {
  documentedCommands,
  firstWalkThrough,
  mpiWalkThrough,
} from "../../support/installation/documented-commands.ts";
import { pages } from "./markdown.ts";

const first = documentedCommands(firstWalkThrough);
const needed = first.filter((command) => !/^(?:provision (?:list-nodes|dashboard)|ssh )/.test(command));

test("the tutorial leads from a bare head to a job in at most 11 commands, and three to look around", () => {
  assert.equal(first[0], "scripts/setup");
  assert.match(first.at(-1) ?? "", /mexec/);
  assert.ok(needed.length <= 11 && first.length <= 14, first.join("\n"));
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
  const setup = needed.filter((command) => !command.includes("mexec"));
  const commands = [...setup, ...documentedCommands(mpiWalkThrough)];
  assert.match(commands.at(-1) ?? "", /sacct/);
  assert.ok(commands.length <= 15, `${commands.length} commands`);
});
