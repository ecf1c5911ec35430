import type { Command } from "commander";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { removeNodes } from "./inventory-calls.ts";

const text: CommandText = {
  summary: "take nodes out of the inventory",
  description: `Takes nodes out of the inventory: their addresses become free, and their ports are unknown machines when they boot next. There is no question first: see --dry-run. Nodes that are up stay, one by one, without --force; one that is taken out goes on running until it boots next.`,
  examples: [
    ["provision remove-node n014", "take out one node"],
    ["provision remove-node '@old,!n003' --dry-run", "only say which ones it would be"],
  ],
};

/** `provision remove-node` */
export function addRemoveNode(program: Command, context: CliContext): void {
  const command = define(program, "remove-node", text)
    .argument("<range>", "nodes to take out (provision help ranges)")
    .option("--force", "take out nodes that are up, too");
  act<{ force?: boolean }>(command, text, "changes", context, async (run, range = "") => {
    const { force, dryRun } = run.options;
    const request = {
      range,
      ...(force === true ? { force } : {}),
      ...(dryRun === true ? { dryRun } : {}),
    };
    const answer = await run.head((head) => removeNodes(head, request));
    return reportChange(run, { done: "removed", wouldBe: "would remove" }, answer);
  });
}
