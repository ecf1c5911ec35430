import type { Command } from "commander";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "keep others' jobs away from nodes",
  description: `Sends no more jobs of others to nodes: they run what their own users start on them. Jobs that run there already may end (provision drain --now ends them). It holds until provision unblock, over reboots too.`,
  examples: [
    ["provision block login1", "nobody else's jobs on login1"],
    ["provision block '@storage'", "nor on any node that is in this group now"],
  ],
};

/** `provision block` */
export function addBlock(program: Command, context: CliContext): void {
  const command = define(program, "block", text).argument(
    "<range>",
    "nodes to block (provision help ranges)",
  );
  actOnJobRules(command, text, context, {
    done: "blocked",
    wouldBe: "would block",
    change: () => ({ kind: "block" }),
  });
}
