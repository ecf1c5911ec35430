import type { Command } from "commander";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "allow remote jobs on drained nodes again",
  description:
    "Reverses provision drain, and ends the drain of a node that kept crashing. Nodes that are up accept remote jobs again within seconds. Restrictions set with provision block and provision limit still apply.",
  examples: [
    ["provision undrain n003", "return n003 to service"],
    ["provision undrain all --dry-run", "show which nodes are drained"],
  ],
};

/** `provision undrain` */
export function addUndrain(program: Command, context: CliContext): void {
  const command = define(program, "undrain", text).argument(
    "<range>",
    "nodes to return to service (see provision help ranges)",
  );
  actOnJobRules(command, text, context, {
    done: "undrained",
    wouldBe: "would undrain",
    change: () => ({ kind: "undrain" }),
  });
}
