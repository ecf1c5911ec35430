import type { Command } from "commander";
import { type CommandText, define } from "../../define.ts";
import { actOnJobRules } from "./job-rule-command.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "send others' jobs to drained nodes again",
  description:
    "Takes back provision drain: nodes that are up take jobs of others again within seconds. What provision block and provision limit say of them still holds.",
  examples: [
    ["provision undrain n003", "n003 takes jobs again"],
    ["provision undrain all --dry-run", "which nodes are drained"],
  ],
};

/** `provision undrain` */
export function addUndrain(program: Command, context: CliContext): void {
  const command = define(program, "undrain", text).argument(
    "<range>",
    "nodes that take jobs again (provision help ranges)",
  );
  actOnJobRules(command, text, context, {
    done: "undrained",
    wouldBe: "would undrain",
    change: () => ({ kind: "undrain" }),
  });
}
