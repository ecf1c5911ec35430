import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import type { WipeDisksResponse } from "../../../model/wipe-orders.ts";
import { ask } from "../../prompt.ts";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/problem.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "order disks of a node to be emptied by its next boot",
  description: `Orders disks of a node to be emptied: all that is on them is lost. Disks are blank to Provision only when nothing at all is on them, and it never makes anything on others; this is how an administrator says that what is there may go.

The order names these very disks, by serial number, path and size, and lists what they held when the node was heard last. The node's next boot carries it and no other does: whatever becomes of that boot, the order is spent. A disk that is in use, or is not just as it was, is not wiped.`,
  examples: [
    ["provision wipe-disks n001", "all disks of a node; asks first"],
    ["provision wipe-disks n001 --disk sdb --yes", "one of them, without a question"],
    ["provision wipe-disks n001 --cancel", "take back what was ordered"],
    ["provision wipe-disks n001 --dry-run", "only say what would be lost"],
  ],
};

type Options = { disk?: string[]; yes?: boolean; cancel?: boolean };

/** `provision wipe-disks` */
export function addWipeDisks(program: Command, context: CliContext): void {
  const command = define(program, "wipe-disks", text)
    .argument("<node>", "name of a node")
    .option(
      "--disk <disk>",
      "only this disk: its name (sdb), serial number or path; may be repeated",
      (value: string, before: string[] | undefined) => [...(before ?? []), value],
    )
    .option("-y, --yes", "do not ask")
    .option("--cancel", "take back an order that no boot has carried yet");
  act<Options>(command, text, "changes", context, async (run, node = "") => {
    const { disk, cancel, dryRun, yes } = run.options;
    const request = {
      node,
      ...(disk === undefined ? {} : { disks: disk }),
      ...(cancel === true ? { cancel } : {}),
    };
    if (dryRun === true)
      return show(run, await run.head((head) => head.call("POST /api/wipe-disks", { ...request, dryRun })));
    if (cancel === true)
      return show(run, await run.head((head) => head.call("POST /api/wipe-disks", request)));
    const would = await run.head((head) => head.call("POST /api/wipe-disks", { ...request, dryRun: true }));
    if (yes !== true && !(await isSure(run, would))) return 1;
    // The very disks that were shown: names may be others' by now.
    const disks = would.disks.map(({ serial, path, name }) => serial ?? path ?? name);
    return show(run, await run.head((head) => head.call("POST /api/wipe-disks", { node, disks })));
  });
}

async function isSure(run: Run<Options>, answer: WipeDisksResponse): Promise<boolean> {
  if (!run.terminal.interactive)
    throw usageError("--yes", "is needed where nobody can be asked", "provision help wipe-disks");
  run.terminal.err(`Lost on ${answer.node}:\n${linesOf(answer).join("\n")}`);
  return ask(
    `Empty ${answer.disks.length === 1 ? "this disk" : `these ${answer.disks.length} disks`} at the next boot of ${answer.node}? [y/N] `,
  );
}

function show(run: Run<Options>, answer: WipeDisksResponse): void {
  if (run.options.json === true) return run.json(answer);
  const { out } = run.terminal;
  if (answer.cancelled) return out(`${answer.node}: no disk is wiped`);
  const words = answer.dryRun ? "its next boot would empty" : "its next boot empties";
  out([`${answer.node}: ${words}`, ...linesOf(answer)].join("\n"));
}

function linesOf({ disks }: WipeDisksResponse): string[] {
  return disks.map(({ name, serial, path, bytes, content }) =>
    [`  ${name}`, formatBytes(bytes), serial ?? path, content]
      .filter((word) => word !== undefined)
      .join("  "),
  );
}
