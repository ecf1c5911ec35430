import type { Command } from "commander";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "allow remote jobs on blocked nodes again",
  description:
    "Reverses provision block. Nodes that are up accept remote jobs again within seconds, unless they are also drained.",
  examples: [
    ["provision unblock login1", "allow remote jobs on login1 again"],
    ["provision unblock all --dry-run", "show which nodes are blocked"],
  ],
};

/** `provision unblock` */
export function addUnblock(program: Command, context: CliContext): void {
  const command = define(program, "unblock", text).argument(
    "<range>",
    "nodes to unblock (see provision help ranges)",
  );
  actOnJobRules(command, text, context, {
    done: "unblocked",
    wouldBe: "would unblock",
    change: () => ({ kind: "unblock" }),
  });
}
