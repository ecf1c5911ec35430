import type { Command } from "commander";
import { carryOut, type CarryOutFlags } from "./carry-out.ts";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext } from "../../run.ts";
import { bmcMovedFlag } from "../nodes/field-flags.ts";

const text: CommandText = {
  summary: "restore the inventory to an earlier state",
  description: `Restores the inventory, and the applied templates, Slurm files and image definitions, to their state after the given change (see provision history). Number 0 is the state before the first change. Like apply, the command shows the differences first and applies them atomically. Restored nodes get back their IP addresses, machine IDs, SSH host keys, drains and expected hardware. MAC addresses that the head has learned at a first boot stay with their serial numbers.

On a terminal, it asks before it removes a secret or restores an earlier one, and needs --force to remove the mark of a secret. A rollback is recorded as a new change, so it can be undone with another rollback.`,
  examples: [
    ["provision rollback 41", "restore the state after change 41"],
    ["provision rollback 41 --dry-run", "show what the rollback would change"],
  ],
};

export function addRollback(program: Command, context: CliContext): void {
  const command = define(program, "rollback", text)
    .argument("<number>", "number of the last change to keep (see provision history)")
    .option("--yes", "remove nodes, groups and files that were added later without asking")
    .option(
      "--override-edits",
      "take precedence over templates, Slurm files and image definitions that were edited on the head, without asking",
    )
    .option(
      "--force",
      "also remove nodes that are up, give their machines to other nodes, or assign addresses that are in use",
    )
    .option(...bmcMovedFlag);
  act<CarryOutFlags>(command, text, "changes", context, async (run, number = "") => {
    if (!/^\d{1,9}$/.test(number))
      throw usageError("", `expected a change number, found "${number}"`, "provision history");
    const to = Number(number);
    await carryOut(
      run,
      (head) => head.call("POST /api/v1/cluster/rollback", { to, dryRun: true }),
      (head, confirmed) => head.call("POST /api/v1/cluster/rollback", { to, ...confirmed }),
    );
  });
}
