import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { writeTextFile } from "../../text-file.ts";

const text: CommandText = {
  summary: "export the inventory as a cluster file",
  description: `Writes all groups and nodes as one YAML file, with consecutive nodes folded into ranges. The same inventory always produces the same text. Use the file with provision plan and provision apply, on this head or another.

By default the content of secret files is omitted, and applying the file leaves that content unchanged. --secrets includes it, along with the machine ID and SSH host key of every node. That is enough to recreate the same nodes on another head.`,
  examples: [
    ["provision export cluster.yaml", "write a file to edit and pass to provision plan and provision apply"],
    ["provision export", "print the cluster file"],
    ["provision export --secrets all.yaml", "include secrets; only the owner can read the file (mode 0600)"],
  ],
};

/** `provision export` */
export function addExport(program: Command, context: CliContext): void {
  const command = define(program, "export", text)
    .argument("[file]", "output file (default: standard output)")
    .option("--secrets", "include the content of secret files, machine IDs and SSH host keys");
  act<{ secrets?: boolean }>(command, text, "reads", context, async (run, file?: string) => {
    const { secrets = false, json = false } = run.options;
    const answer = await run.head((head) => head.call("GET /api/cluster", { secrets }));
    if (file === undefined && json) run.json(answer);
    else if (file === undefined || file === "-") run.terminal.out(answer.text.trimEnd());
    else writeTextFile(file, answer.text, secrets ? 0o600 : 0o644);
  });
}
