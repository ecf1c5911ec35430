import type { Command } from "commander";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "stop placing remote jobs on nodes",
  description: `Stops placing remote jobs (jobs submitted on other nodes) on the given nodes. Jobs submitted on a blocked node can still run there. Remote jobs that are already running are allowed to finish; use provision drain --now to terminate them.

A node stays blocked, even across reboots, until you run provision unblock.`,
  examples: [
    ["provision block login1", "keep remote jobs off a login node"],
    ["provision block '@storage'", "block the current members of a group"],
  ],
};

/** `provision block` */
export function addBlock(program: Command, context: CliContext): void {
  const command = define(program, "block", text).argument(
    "<range>",
    "nodes to block (see provision help ranges)",
  );
  actOnJobRules(command, text, context, {
    done: "blocked",
    wouldBe: "would block",
    change: () => ({ kind: "block" }),
  });
}
