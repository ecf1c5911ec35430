import type { Command } from "commander";
import { carryOut, type CarryOutFlags } from "./carry-out.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { bmcMovedFlag } from "../nodes/field-flags.ts";
import { readSite } from "../../site-directory.ts";

const text: CommandText = {
  summary: "apply a cluster file or site directory",
  description: `Shows the same differences as provision plan, then applies them. The change is atomic and is saved to disk before it is acknowledged: if the command is interrupted, the inventory is either unchanged or fully updated.

The file describes the whole inventory, so nodes, groups and services that are not in it are removed. Removal needs confirmation or --yes, and removing nodes that are up or secrets that the file omits also needs --force. A running head serves the new values immediately. Use provision rollback to undo the change.

With a directory, the same change stores its templates, Slurm's files and image definitions, and removes the stored ones that it lacks. A single file leaves them as they are. The head's local files are never written; if one of them has been edited, the command asks. With --yes or without a terminal, the edit stays in use unless you add --override-edits.

With --merge, the file may describe a part of the inventory. Its nodes and groups are added or updated, and a field that it omits keeps its value.

A node without macs in the file gets the MAC addresses that belong to its serial number, also with --merge. If that moves a machine from or to a node that is up, the change needs --force.`,
  examples: [
    ["provision apply cluster.yaml", "show the changes and apply them"],
    [
      "provision apply cluster.yaml --plan 3f9a1c04d2b7e865 --yes",
      "apply only if the file and the inventory are unchanged since provision plan printed this hash",
    ],
    ["provision apply rack2.yaml --merge", "add a rack and keep the other nodes"],
    ["provision export | sed s/quiet/debug/ | provision apply -", "edit the inventory in a pipeline"],
    ["provision apply cluster.yaml --dry-run", "only show the changes, like provision plan"],
  ],
};

export function addApply(program: Command, context: CliContext): void {
  const command = define(program, "apply", text)
    .argument("<file>", "cluster file, a directory with cluster.yaml, or - for standard input")
    .option(
      "--plan <hash>",
      "fail if the inventory or the file has changed since provision plan printed this hash",
    )
    .option("--merge", "add and update only: keep the nodes, groups and fields that are not in the file")
    .option("--yes", "remove nodes, groups, services and files that the site lacks without asking")
    .option(
      "--override-edits",
      "take precedence over templates, Slurm files and image definitions that were edited on the head, without asking",
    )
    .option(
      "--force",
      "also remove omitted secrets and nodes that are up, give their machines to other nodes, or assign addresses that are in use",
    )
    .option(...bmcMovedFlag);
  act<CarryOutFlags & { merge?: boolean }>(command, text, "changes", context, async (run, file = "") => {
    const request = {
      ...(await readSite(file, (message) => run.log().warn({}, message))),
      ...(run.options.merge === true && { merge: true }),
    };
    await carryOut(
      run,
      (head) => head.call("POST /api/v1/cluster/plan", request),
      (head, confirmed) => head.call("POST /api/v1/cluster/apply", { ...request, ...confirmed }),
    );
  });
}
