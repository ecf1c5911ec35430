import type { Command } from "commander";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "let others' jobs onto blocked nodes again",
  description:
    "Takes back provision block: nodes that are up take jobs of others again within seconds, unless they are drained.",
  examples: [
    ["provision unblock login1", "login1 takes jobs of others again"],
    ["provision unblock all --dry-run", "which nodes are blocked"],
  ],
};

/** `provision unblock` */
export function addUnblock(program: Command, context: CliContext): void {
  const command = define(program, "unblock", text).argument(
    "<range>",
    "nodes that are blocked no longer (provision help ranges)",
  );
  actOnJobRules(command, text, context, {
    done: "unblocked",
    wouldBe: "would unblock",
    change: () => ({ kind: "unblock" }),
  });
}
