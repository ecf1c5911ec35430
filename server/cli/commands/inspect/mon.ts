import type { Command } from "commander";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { agentEntryPoints, pinnedNode, prebuiltAgentProgram } from "../../../paths.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "show a live bar chart of the load on every node",
  description: `Runs mon, which draws one bar per node for load, memory, CPU utilization or speed. The data comes from the agent on this machine. All arguments after \`mon\` are passed to it. mon is also installed on every node; \`mon --help\` lists its options.

Keys: l load, m memory, u utilization, s speed, d dead nodes, t totals, arrow keys and Enter to list the jobs of a node, h help, q quit.`,
  examples: [
    ["provision mon", "show the live chart; press q to quit"],
    ["provision mon -t", "also show the cluster totals"],
    ["provision mon --once", "print one snapshot as text"],
    ["provision mon --json --interval 5 > load.jsonl", "record a JSON sample every five seconds"],
    ["provision mon --from load.jsonl", "replay a recording"],
  ],
  exitStatus: ["0  success", "1  the local agent does not respond", "2  usage error"],
};

/** `provision mon`: in this process's place, since it is a program of the agent and a terminal should have one owner. */
export function addMon(program: Command, context: CliContext): void {
  const command = define(program, "mon", text)
    .argument("[options...]", "options passed to mon (see mon --help)")
    .allowUnknownOption()
    .passThroughOptions();
  act(command, text, "other", context, (_run, ...words) => {
    try {
      const mon = prebuiltAgentProgram("mon") ?? agentEntryPoints.mon;
      process.execve?.(pinnedNode, [pinnedNode, mon, ...words], context.env);
    } catch (error) {
      throw new AppError("environment", `cannot start mon: ${messageOf(error)}`, { cause: error });
    }
  });
}
