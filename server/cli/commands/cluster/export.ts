import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { writeTextFile } from "../../text-file.ts";

const text: CommandText = {
  summary: "write the whole inventory as a cluster file",
  description: `Writes all groups and nodes as one YAML file, nodes that count up folded into ranges. The same inventory always gives the same text. Plan and apply it, on this head or another.

The text of secret files is left out, and stays as it is where the file is applied. With --secrets it is there, and so are every node's machine id and SSH host key: enough to make the same nodes on another head.`,
  examples: [
    [
      "provision export cluster.yaml",
      "then: edit it, provision plan cluster.yaml, provision apply cluster.yaml",
    ],
    ["provision export", "print it"],
    ["provision export --secrets all.yaml", "everything, for root alone to read"],
  ],
};

/** `provision export` */
export function addExport(program: Command, context: CliContext): void {
  const command = define(program, "export", text)
    .argument("[file]", "where to write it; default: standard output")
    .option("--secrets", "with the text of secret files, machine ids and host keys");
  act<{ secrets?: boolean }>(command, text, "reads", context, async (run, file?: string) => {
    const { secrets = false, json = false } = run.options;
    const answer = await run.head((head) => head.call("GET /api/cluster", { secrets }));
    if (file === undefined && json) run.json(answer);
    else if (file === undefined || file === "-") run.terminal.out(answer.text.trimEnd());
    else writeTextFile(file, answer.text, secrets ? 0o600 : 0o644);
  });
}
