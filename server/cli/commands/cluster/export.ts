import { type Command, Option } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext, Run } from "../../run.ts";
import { fileInventory, scriptInventory } from "./ansible-inventory.ts";
import { isSiteDirectory } from "../../site-directory.ts";
import { writeExport } from "./export-file.ts";
import { writeSite } from "./export-site.ts";
import { provided } from "../../../features/features.ts";

const text: CommandText = {
  summary: "export the inventory as a cluster file, as CSV or for Ansible",
  description: `Writes all groups and nodes as one YAML file, with consecutive nodes folded into ranges. The same inventory always produces the same text. Use the file with provision plan and provision apply, on this head or another.

By default the content of private files and the passwords are omitted. The command names them, and applying the file leaves them unchanged. --secrets includes them, along with the machine ID and SSH host key of every node. That is enough to recreate the same nodes on another head.

An existing file is replaced. If it is not an unedited export, it is kept as FILE.~N~.

With an empty directory, or a new name that ends in a slash, it writes cluster.yaml and the applied templates, Slurm files and image definitions.

With --format csv, each node is a row, and each group is a row named @GROUP. provision import converts the table back to a cluster file.

With --format ansible, it prints the JSON of a dynamic inventory, for a script that Ansible runs. With a file argument, it writes a static inventory instead. Both have the groups, and each node's address and public host key.`,
  examples: [
    ["provision export cluster.yaml", "write a file to edit and pass to provision plan and provision apply"],
    ["provision export --format csv nodes.csv", "write a table for a spreadsheet"],
    ["provision export --format ansible hosts.json", "write an inventory for ansible -i hosts.json"],
    ["provision export", "print the cluster file"],
    ["provision export --secrets all.yaml", "include secrets; only the owner can read the file (mode 0600)"],
  ],
};

export function addExport(program: Command, context: CliContext): void {
  const command = define(program, "export", text)
    .argument("[file]", "output file or directory (default: standard output)")
    .addOption(
      new Option("--format <format>", "output format").choices(["yaml", "csv", "ansible"]).default("yaml"),
    )
    .option("--secrets", "include the content of private files, machine IDs and SSH host keys");
  act<{ secrets?: boolean; format: "yaml" | "csv" | "ansible" }>(
    command,
    text,
    "reads",
    context,
    async (run, file?: string) => {
      const { secrets = false, json = false } = run.options;
      if (run.options.format === "ansible") return exportForAnsible(run, file);
      const [cluster, stored] = await run.head((head) =>
        Promise.all([head.call("GET /api/v1/cluster", { secrets }), head.call("GET /api/v1/cluster/files")]),
      );
      if (run.options.format === "yaml" && file !== undefined && file !== "-") {
        if (file.endsWith("/") || isSiteDirectory(file)) {
          writeSite(run, file, cluster.text, stored, secrets);
          return reportOmitted(run, cluster.omitted);
        }
        if (stored.files.length > 0)
          run.terminal.err(
            "provision: note: to include the applied templates, Slurm files and image definitions, export to DIRECTORY/",
          );
      }
      const answer =
        run.options.format === "csv" ? { ...cluster, text: await asTable(cluster.text) } : cluster;
      if (file === undefined && json) run.json(answer);
      else if (file === undefined || file === "-") run.terminal.out(answer.text.replace(/\n$/, ""));
      else writeExport(run, file, answer.text, { isSecret: secrets });
      if (file !== undefined || !json) reportOmitted(run, cluster.omitted);
    },
  );
}

function reportOmitted(run: Run, omitted: readonly string[] = []): void {
  if (omitted.length > 0)
    run.terminal.err(
      `provision: note: without --secrets, the export lacks the content of ${omitted.join(", ")}`,
    );
}

async function exportForAnsible(run: Run<{ secrets?: boolean }>, file = "-"): Promise<void> {
  if (run.options.secrets === true) throw usageError("--secrets", "an Ansible inventory has no secrets");
  const [nodes, groups] = await run.head((head) =>
    Promise.all([head.list("GET /api/v1/nodes"), head.list("GET /api/v1/groups")]),
  );
  if (file === "-") return run.json(scriptInventory(nodes, groups));
  // Ansible reads JSON as YAML, in which a node named `no` would otherwise need quotes.
  writeExport(run, file, `${JSON.stringify(fileInventory(nodes, groups), undefined, 2)}\n`);
}

async function asTable(cluster: string): Promise<string> {
  const { throwIfInvalid, readCluster } = await import("../../../state/inventory/file/read-cluster.ts");
  const writeTable = provided("writeTable");
  if (writeTable === undefined) throw usageError("--format", "csv needs the importers");
  const { description, errors } = readCluster(cluster, "the inventory");
  throwIfInvalid("the inventory", errors);
  return writeTable(description);
}
