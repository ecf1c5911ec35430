import type { Command } from "commander";
import { carryOut, type CarryOutFlags } from "./carry-out.ts";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "make the inventory what it was after an earlier change",
  description: `Goes back to the inventory as it was after the change of that number (provision history); 0 is before the first. What would change is shown first, as with apply, and it is carried out all at once. Nodes that come back have their addresses, machine ids and SSH host keys again. Going back is a change of its own: the next one leads forward again.`,
  examples: [
    ["provision rollback 41", "as it was after change 41 (provision history has the numbers)"],
    ["provision rollback 41 --dry-run", "only show what that would change"],
  ],
};

/** `provision rollback` */
export function addRollback(program: Command, context: CliContext): void {
  const command = define(program, "rollback", text)
    .argument("<number>", "the change after which it was so (provision history)")
    .option("--yes", "remove what was not there then, without a question")
    .option("--force", "remove nodes that are up, too");
  act<CarryOutFlags>(command, text, "changes", context, async (run, number = "") => {
    if (!/^\d{1,9}$/.test(number))
      throw usageError("", `${number} is no number of a change`, "provision history");
    const to = Number(number);
    await carryOut(
      run,
      (head) => head.call("POST /api/rollback", { to, dryRun: true }),
      (head, confirmed) => head.call("POST /api/rollback", { to, ...confirmed }),
    );
  });
}
