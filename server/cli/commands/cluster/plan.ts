import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { reportPlan } from "./plan-report.ts";
import type { CliContext } from "../../run.ts";
import { readTextFile } from "../../text-file.ts";

const text: CommandText = {
  summary: "show what a cluster file would change",
  description: `Compares a cluster file with the inventory and shows every difference: what is added, removed and changed, each value before and after, and which nodes take it over only when they boot. Nothing is changed.

The file is the whole inventory: groups and nodes that it does not name would be removed. All of its faults are told at once, each with line and column, and the files of every node that it touches are made as the node would get them, so a template that cannot be rendered is found here.

    version: 1
    groups:
      compute: {image: debian-13, kernelArguments: [quiet], options: {ntp-servers: 10.0.1.1}}
      gpu: {groups: [compute], settings: {files: {/etc/motd: {content: "A GPU node\\n"}}}}
    nodes:
      n[001-014]: {macs: [52:54:00:12:34:01+], ip: 10.0.1.11+, groups: [compute]}
      login1: {macs: [52:54:00:12:35:01], ip: 10.0.1.9, loader: grub}

Values are written as with add-node and add-group; + counts up through a range. A node without ip keeps its own, or gets the lowest that is free. A node of another name with the port of one that is gone is the same machine, renamed.`,
  examples: [
    ["provision plan cluster.yaml", "what would change; provision export makes a file to begin with"],
    ["provision plan cluster.yaml --json", "the same for programs, with the hash for apply --plan"],
  ],
};

/** `provision plan` */
export function addPlan(program: Command, context: CliContext): void {
  const command = define(program, "plan", text).argument("<file>", "cluster file; - reads standard input");
  act(command, text, "reads", context, async (run, file = "") => {
    const request = { text: readTextFile(file), file };
    const answer = await run.head((head) => head.call("POST /api/cluster/plan", request));
    if (run.options.json === true) run.json(answer);
    else {
      reportPlan(run, answer);
      run.terminal.out(`plan ${answer.hash}`);
    }
  });
}
