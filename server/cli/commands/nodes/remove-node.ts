import type { Command } from "commander";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { flagResponse } from "../../inventory-flags.ts";

const text: CommandText = {
  summary: "remove nodes from the inventory",
  description: `Removes nodes from the inventory and frees their IP addresses. At their next boot, the head treats them as unknown machines. There is no confirmation prompt; use --dry-run to check the range first.

Without --force, nodes that are up are reported as failed and the others are removed. A node removed with --force is not shut down, but it loses its access to the head's NFS exports at once. If its root is on NFS, it hangs.

The head remembers each machine. If you add it again, it keeps its machine ID, its disks, its drain and its expected hardware. After provision rollback, a machine that still runs also rejoins the cluster.`,
  examples: [
    ["provision remove-node n014", "remove one node"],
    ["provision remove-node '@old,!n003' --dry-run", "show which nodes would be removed"],
  ],
};

/** The head accepts 16 KiB of headers, and a URL needs up to three bytes for each character of a range. */
const longestRangeInUrl = 5000;

/** `provision remove-node` */
export function addRemoveNode(program: Command, context: CliContext): void {
  const command = define(program, "remove-node", text)
    .argument("<range>", "nodes to remove (see provision help ranges)")
    .option("--force", "also remove nodes that are up");
  act<{ force?: boolean }>(command, text, "changes", context, async (run, range = "") => {
    const { force, dryRun } = run.options;
    const route = range.length > longestRangeInUrl ? "POST /api/v1/nodes/remove" : "DELETE /api/v1/nodes";
    const answer = await run.head((head) => flagResponse(head.call(route, { range, force, dryRun })));
    return reportChange(run, { done: "removed", wouldBe: "would remove" }, answer);
  });
}
