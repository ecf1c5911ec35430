import type { Command } from "commander";
import { carryOut, type CarryOutFlags } from "./carry-out.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { readTextFile } from "../../text-file.ts";

const text: CommandText = {
  summary: "make the inventory what a cluster file says",
  description: `Shows what provision plan shows, and makes it so: all of it at once, on the disk before it is acknowledged, or nothing. Interrupted at any moment the inventory is as before or as in the file.

The file is the whole inventory, so what it does not name is removed: apply asks first, or wants --yes. Nodes that are up are not removed without --force. A head that runs serves the new values from the same moment; provision rollback goes back.`,
  examples: [
    ["provision apply cluster.yaml", "look, confirm, done"],
    [
      "provision apply cluster.yaml --plan 3f9a1c04d2b7e865 --yes",
      "only if nothing has changed since that plan",
    ],
    ["provision apply cluster.yaml --dry-run", "the same as provision plan"],
  ],
};

/** `provision apply` */
export function addApply(program: Command, context: CliContext): void {
  const command = define(program, "apply", text)
    .argument("<file>", "cluster file; - reads standard input")
    .option("--plan <hash>", "refuse if the inventory or the file is another than that plan was made of")
    .option("--yes", "remove what the file does not name, without a question")
    .option("--force", "remove nodes that are up, too");
  act<CarryOutFlags>(command, text, "changes", context, async (run, file = "") => {
    const request = { text: readTextFile(file), file };
    await carryOut(
      run,
      (head) => head.call("POST /api/cluster/plan", request),
      (head, confirmed) => head.call("POST /api/cluster/apply", { ...request, ...confirmed }),
    );
  });
}
