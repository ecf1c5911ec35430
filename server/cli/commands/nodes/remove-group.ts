import type { Command } from "commander";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { flagResponse } from "../../inventory-flags.ts";
import { bmcMovedFlag } from "./field-flags.ts";

const text: CommandText = {
  summary: "remove groups",
  description: `Removes groups in one change. If one cannot be removed, none is. A group that has nodes or child groups needs --force. They stay in the inventory and keep their other groups, but lose the values that they inherited from this group and its parents.`,
  examples: [
    ["provision remove-group debug test", "remove the groups debug and test"],
    ["provision remove-group debug --force --dry-run", "show what its members would lose"],
  ],
};

/** `provision remove-group` */
export function addRemoveGroup(program: Command, context: CliContext): void {
  const command = define(program, "remove-group", text)
    .argument("<name...>", "names of the groups")
    .option("--force", "also remove a group that has members")
    .option(...bmcMovedFlag);
  act<{ force?: boolean; bmcMoved?: boolean }>(command, text, "changes", context, async (run, ...names) => {
    const { force, bmcMoved, dryRun } = run.options;
    const request = { name: names.join(","), force, bmcMoved, dryRun };
    const answer = await run.head((head) => flagResponse(head.call("DELETE /api/v1/groups/:name", request)));
    return reportChange(run, { done: "removed", wouldBe: "would remove" }, answer);
  });
}
