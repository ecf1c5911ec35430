import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { reportPlan } from "./plan-report.ts";
import type { CliContext } from "../../run.ts";
import { readSite } from "../../site-directory.ts";
import { withFlagWording } from "../../inventory-flags.ts";
import { reportRemaining } from "./carry-out.ts";

const text: CommandText = {
  summary: "show what a cluster file or site directory would change",
  description: `Compares a cluster file with the inventory and shows what would be added, removed and changed, with old and new values. Also lists the nodes that need a reboot to apply the changes. Nothing is changed.

The file describes the whole inventory, so nodes, groups and services that are not in it would be removed, unless you add --merge. All errors in the file are reported together, with line and column. The files of every affected node are rendered as a test, so template errors are reported too. A cluster file looks like this:

    version: 1
    groups:
      compute: {image: debian-13, kernelArguments: [quiet], options: {ntp-servers: 10.0.1.1}}
      gpu: {groups: [compute], settings: {files: {/etc/motd: {content: "A GPU node\\n"}}}}
    nodes:
      n[001-014]: {macs: [52:54:00:12:34:01+], ip: 10.0.1.11+, groups: [compute]}
      login1: {macs: [52:54:00:12:35:01], ip: 10.0.1.9, loader: grub}
    services:
      web: {nodes: "@compute", port: 8080, listen: ":80", check: /healthz}

Values use the same syntax as add-node, add-group and add-service; a trailing + increments the value for each node in the range. A node without ip keeps its current address, or gets the lowest free one, which the plan marks as chosen automatically. If a new node has the MAC address of a removed node, the change is treated as a rename.

An entry of files can take its content from a file or directory beside the cluster file, as in /etc/motd: {from: files/motd}. This command reads it and sends it to the head.

With a directory, the plan also covers its templates, slurm.conf and Slurm's other files, and images.d. It ends with the commands that remain to be run, such as a build or a reboot.`,
  examples: [
    [
      "provision plan cluster.yaml",
      "show what apply would change; to create cluster.yaml, use provision export",
    ],
    ["provision plan cluster.yaml --json", "print the plan as JSON, including the hash for apply --plan"],
  ],
};

export function addPlan(program: Command, context: CliContext): void {
  const command = define(program, "plan", text)
    .argument("<file>", "cluster file, a directory with cluster.yaml, or - for standard input")
    .option("--merge", "keep the nodes, groups and fields that are not in the file, as apply --merge does");
  act<{ merge?: boolean }>(command, text, "reads", context, async (run, file = "") => {
    const request = {
      ...(await readSite(file, (message) => run.log().warn({}, message))),
      ...(run.options.merge === true && { merge: true }),
    };
    const answer = await run.head((head) => withFlagWording(head.call("POST /api/v1/cluster/plan", request)));
    if (run.options.json === true) run.json(answer);
    else {
      reportPlan(run, answer);
      reportRemaining(run, answer);
      run.terminal.out(`plan ${answer.hash}`);
    }
  });
}
