import assert from "node:assert/strict";
import { test } from "node:test";
import { documentedCommands, mpiWalkThrough } from "../../support/documented-commands.ts";
import { pages, parsePage } from "./markdown.ts";

const commandsOf = (text: string): string[] => parsePage("", text).codeLines.filter((line) => line !== "");
const textOf = (file: string): string => pages.find((page) => page.file === file)?.text ?? "";

test("the walk-through leads from a bare head to a job in at most 12 commands, like the README", () => {
  const section = /^## From a bare head to a first job\n[^]*?(?=^## )/m.exec(textOf("docs/install.md"))?.[0];
  const commands = commandsOf(section ?? "");
  assert.ok(commands.length <= 12, commands.join("\n"));
  assert.match(commands.at(-1) ?? "", /mexec/);
  const init = commands.find((line) => line.startsWith("provision init")) ?? assert.fail("no init");
  assert.ok(commandsOf(textOf("README.md")).some((line) => line.includes(init)));
});

test("the manual leads from a bare head to an MPI job with accounting in at most 15 commands", () => {
  const first = documentedCommands("From a bare head to a first job");
  const shared = first.slice(0, first.findIndex((command) => command.startsWith("provision init ")) + 1);
  const commands = [...shared, ...documentedCommands(mpiWalkThrough)];
  assert.equal(commands[0], "scripts/setup");
  assert.match(commands.at(-1) ?? "", /sacct/);
  assert.ok(commands.length <= 15, `${commands.length} commands`);
});
