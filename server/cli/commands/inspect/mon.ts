import type { Command } from "commander";
import { AppError, messageOf } from "../../../lib/errors.ts";
import { agentEntryPoints, pinnedNode } from "../../../paths.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "draw the load of every node as bars, as they change",
  description: `Runs the command mon: one vertical bar for each node, its load, memory, use or speed, as the agent of this machine has heard of it. Words after \`mon\` are its own; it runs on every node too, and \`mon --help\` explains all of it.

Keys: l load, m memory, u utilisation, s speed, d dead nodes, t totals, arrows and Enter for the jobs of a node, h help, q quit.`,
  examples: [
    ["provision mon", "the picture, until q"],
    ["provision mon -t", "with the totals of the cluster below"],
    ["provision mon --once", "one picture as text"],
    ["provision mon --json --interval 5 > load.jsonl", "a sample every five seconds, for a program"],
    ["provision mon --from load.jsonl", "the same once more as a picture"],
  ],
  exitStatus: ["0  ended by q, or all was printed", "1  no agent answers", "2  wrong usage"],
};

/** `provision mon`: in this process's place, since it is a program of the agent and a terminal should have one owner. */
export function addMon(program: Command, context: CliContext): void {
  const command = define(program, "mon", text)
    .argument("[options...]", "of mon: mon --help")
    .allowUnknownOption()
    .passThroughOptions();
  act(command, text, "other", context, (_run, ...words) => {
    try {
      process.execve?.(pinnedNode, [pinnedNode, agentEntryPoints.mon, ...words], context.env);
    } catch (error) {
      throw new AppError("environment", `cannot start mon: ${messageOf(error)}`, { cause: error });
    }
  });
}
