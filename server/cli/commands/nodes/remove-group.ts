import type { Command } from "commander";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { flagResponse } from "../../../admin/api/inventory-flags.ts";

const text: CommandText = {
  summary: "remove a group",
  description: `Removes a group. Its nodes stay in the inventory and lose the values inherited from the group at their next boot.`,
  examples: [
    ["provision remove-group debug", "remove the group debug"],
    ["provision remove-group debug --dry-run", "show what would change"],
  ],
};

/** `provision remove-group` */
export function addRemoveGroup(program: Command, context: CliContext): void {
  const command = define(program, "remove-group", text).argument("<name>", "name of the group");
  act(command, text, "changes", context, async (run, name = "") => {
    const request = { name, dryRun: run.options.dryRun };
    const answer = await run.head((head) => flagResponse(head.call("DELETE /api/v1/groups/:name", request)));
    return reportChange(run, { done: "removed", wouldBe: "would remove" }, answer);
  });
}
