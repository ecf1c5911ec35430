import type { Command } from "commander";
import { escapeControls } from "../../../../common/escape-controls.ts";
import { formatTime } from "../../../../common/time.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { RolloutResponse } from "../../../state/model/responses/rollouts.ts";
import type { HeadClient } from "../../client.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { requireRunningHead } from "../jobs/drain-wait.ts";
import { exitStatusOfRollout, followRollout, reportRollout } from "./rollout-report.ts";

const text: CommandText = {
  summary: "show the progress or the result of a reboot in waves",
  description: `Shows a rollout that provision reboot --batch has started: which nodes have rebooted, which have not, and why it stopped. The head retains the last ten rollouts.`,
  examples: [
    ["provision rollout status", "show the newest rollout"],
    ["provision rollout status 7 --wait", "follow rollout 7 until it ends"],
  ],
  exitStatus: [
    "0  the rollout was shown; with --wait, all its nodes have rebooted and are healthy",
    "1  there is no such rollout; with --wait, it failed, was cancelled or skipped a node",
    "2  usage error",
  ],
};

export function addRolloutStatus(parent: Command, context: CliContext): void {
  const command = define(parent, "status", text)
    .argument("[number]", "number of the rollout (default: the newest)")
    .option("--wait", "show its progress until it ends");
  act<{ wait?: boolean; timeout?: number }>(command, text, "reads", context, async (run, number?: string) => {
    const { wait = false, json = false } = run.options;
    const rollout = await run.head(async (head) => {
      const found = await findRollout(head, number);
      if (!wait || found.state !== "running") return found;
      await requireRunningHead(head);
      return await followRollout(run, head, found);
    });
    if (json) run.json(rollout);
    else {
      const { range, waveSize, by, startedAtMs, state } = rollout;
      const start = `started by ${by} at ${formatTime(startedAtMs)}`;
      run.terminal.out(
        escapeControls(`rollout ${rollout.number} (${state}): ${range} in waves of ${waveSize}, ${start}`),
      );
      reportRollout(run.terminal, rollout);
    }
    return wait ? exitStatusOfRollout(rollout) : 0;
  });
}

async function findRollout(head: HeadClient, number: string | undefined): Promise<RolloutResponse> {
  if (number !== undefined) return await head.call("GET /api/v1/rollouts/:number", { number });
  const [newest] = (await head.call("GET /api/v1/rollouts", { limit: 1 })).items;
  if (newest !== undefined) return newest;
  throw new AppError("not-found", "no rollout has been started", {
    hint: "provision reboot RANGE --batch N",
  });
}
