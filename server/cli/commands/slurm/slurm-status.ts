import type { Command } from "commander";
import { escapeControls } from "../../../../common/escape-controls.ts";
import { foldNames } from "../../../../common/fold-names.ts";
import type { SlurmStatusResponse } from "../../../model/responses/slurm.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "show the state of the controller and of the Slurm nodes",
  description:
    "Shows whether the controller is running, the state of each node in Slurm, and problems with the configuration or the images.",
  examples: [["provision slurm status", "check that Slurm is ready for jobs"]],
  exitStatus: [
    "0  the controller is running without problems, or Slurm is disabled",
    "1  the controller is not running, or there is a problem",
    "2  usage error",
  ],
};

/** `provision slurm status` */
export function addSlurmStatus(slurm: Command, context: CliContext): void {
  act(define(slurm, "status", text), text, "reads", context, async (run) => {
    const status = await run.head((head) => head.call("GET /api/v1/slurm"));
    if (run.options.json === true) run.json(status);
    else for (const line of statusLines(status)) run.terminal.out(escapeControls(line));
    return status.enabled && (!status.controller.running || status.problems.length > 0) ? 1 : 0;
  });
}

function statusLines({ enabled, controller, nodes, problems }: SlurmStatusResponse): string[] {
  if (!enabled) return ["Slurm is disabled; try: sudo provision slurm enable all"];
  const byState = Map.groupBy(nodes, ({ phase, state = "unknown", reason }) => {
    const notes = [
      ...(reason === undefined ? [] : [reason]),
      ...(phase === "up" ? [] : ["the node is not up"]),
    ];
    return notes.length === 0 ? state : `${state} (${notes.join("; ")})`;
  });
  return [
    `controller: ${controller.running ? "running" : "not running"}: ${controller.detail}`,
    ...[...byState].map(([state, some]) => `${foldNames(some.map(({ name }) => name))}: ${state}`),
    ...problems.map((problem) => `problem: ${problem}`),
  ];
}
