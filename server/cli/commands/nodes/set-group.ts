import type { Command } from "commander";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import { addGroupFlags, type GroupOptions, groupValues } from "./group-flags.ts";
import { saveGroup } from "./inventory-calls.ts";
import { addUnsetFlag } from "./setting-flags.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "change a group",
  description: `Changes what a group sets for its nodes; they take it when they boot next. What is not named stays as it is.`,
  examples: [
    [
      "provision set-group compute --image debian-13@20261122-3f9a1c04",
      "its nodes boot this version from now on",
    ],
    ["provision set-group compute --no-image --no-kernel-argument", "neither any more"],
    ["provision set-group compute --group rack1", "what it does not set, rack1 does"],
    [
      "provision set-group compute --setting arrays.scratch.level=5 --setting arrays.scratch.disks=data",
      "a RAID 5 on the disks of each of its nodes that `disks.data` means",
    ],
  ],
};

/** `provision set-group` */
export function addSetGroup(program: Command, context: CliContext): void {
  const command = define(program, "set-group", text).argument("<name>", "name of the group");
  addGroupFlags(command);
  addUnsetFlag(command, "the group");
  act<GroupOptions>(command, text, "changes", context, async (run, name = "") => {
    const values = groupValues(run.options);
    if (Object.keys(values).length === 0) {
      throw usageError("", "nothing to change was given", "provision help set-group");
    }
    const request = { name, ...values, ...(run.options.dryRun === true ? { dryRun: true } : {}) };
    const answer = await run.head((head) => saveGroup(head, "PATCH", request));
    return reportChange(run, { done: "changed", wouldBe: "would change" }, answer);
  });
}
