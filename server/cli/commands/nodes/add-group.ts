import type { Command } from "commander";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { addFieldFlags } from "./field-flags.ts";
import { groupFlags, type GroupOptions, saveGroup } from "./group-flags.ts";

const text: CommandText = {
  summary: "create a group of nodes",
  description: `Creates a group. Add nodes to it with the --group option of add-node or set-node, and select them in a range with @NAME.

Nodes inherit the values of their groups. A value set on the node takes precedence; among several groups, the first in the node's list takes precedence.`,
  examples: [
    ["provision add-group rack1", "create a group with no values of its own"],
    [
      "provision add-group debug --image debian-13 --kernel-argument loglevel=7",
      "create a group whose nodes boot with verbose kernel logging",
    ],
    ["provision add-group gpu --group compute", "create a group that inherits from the group compute"],
  ],
};

export function addAddGroup(program: Command, context: CliContext): void {
  const command = define(program, "add-group", text).argument("<name>", "name of the group");
  addFieldFlags(command, groupFlags);
  act<GroupOptions>(command, text, "changes", context, async (run, name = "") => {
    const answer = await saveGroup(run, "POST /api/v1/groups", name);
    return reportChange(run, { done: "added", wouldBe: "would add" }, answer);
  });
}
