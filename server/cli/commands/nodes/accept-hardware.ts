import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { reportChange } from "../../output/changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "accept that nodes have less memory or fewer CPUs, GPUs or links",
  description: `A node fails a health check if it has less memory or fewer CPUs, GPUs or network links than expected. Each is compared with the highest value seen, so several small losses of memory add up. This command makes the hardware that the node reported last the expected one. The node then takes work again, unless it fails another check or was drained with provision drain.

Added hardware needs no command.`,
  examples: [
    ["provision health accept n003", "return n003 to service after a memory module was removed"],
    ["provision health accept all --dry-run", "show what is missing on which nodes"],
  ],
};

/** `provision health accept` */
export function addAcceptHardware(health: Command, context: CliContext): void {
  const command = define(health, "accept", text).argument(
    "<range>",
    "nodes whose hardware has changed (see provision help ranges)",
  );
  act(command, text, "changes", context, async (run, range = "") => {
    const request = { range, dryRun: run.options.dryRun };
    const answer = await run.head((head) => head.call("POST /api/v1/accept-hardware", request));
    return reportChange(run, { done: "accepted", wouldBe: "would accept" }, answer);
  });
}
