import { type Command, InvalidArgumentError } from "commander";
import type { JobStatusResponse } from "../../../model/job-rules.ts";
import type { HeadClient } from "../../client.ts";
import type { Run } from "../../run.ts";

/** Of the commands that let nodes run out of jobs, and wait. */
export type DrainOptions = { timeout?: number; now?: boolean; wait: boolean };

export type JobStatus = JobStatusResponse["nodes"][number];

type Waiting = {
  range: string;
  isLeft: (node: JobStatus) => boolean;
  /** One line of progress. */
  leftText: (left: readonly JobStatus[]) => string;
  /** What Ctrl-C leaves behind. */
  interrupted: string;
};

/** Between two looks at what is left: nodes report every two seconds. */
const lookEveryMs = 500;

export function addDrainOptions(command: Command): void {
  command
    .option("--timeout <seconds>", "wait so long at most (default: for as long as it takes)", secondsOf)
    .option("--now", "end the jobs of others that run there")
    .option("--no-wait", "do not wait");
}

function secondsOf(value: string): number {
  if (/^\d{1,7}$/.test(value)) return Number(value);
  throw new InvalidArgumentError("it takes a number of seconds.");
}

/** Shows what is left until nothing is, `--timeout` has passed or no head runs. @returns how the nodes stand then */
export async function followJobStatus(
  run: Run<DrainOptions>,
  head: HeadClient,
  { range, isLeft, leftText, interrupted }: Waiting,
): Promise<JobStatusResponse> {
  const { timeout = Infinity } = run.options;
  const { terminal } = run;
  const signal = run.context.interrupt();
  const endMs = Date.now() + timeout * 1000;
  let shown = "";
  for (;;) {
    const standings = await head.call("GET /api/job-rules", { range }).catch((error: unknown) => {
      terminal.progress?.show("");
      if (signal.aborted) terminal.err(interrupted);
      throw error;
    });
    const left = standings.nodes.filter(isLeft);
    if (!standings.running || left.length === 0 || Date.now() >= endMs) {
      terminal.progress?.show("");
      return standings;
    }
    const line = leftText(left);
    if (line !== shown) {
      if (terminal.progress === undefined) terminal.err(line);
      else terminal.progress.show(line.slice(0, terminal.progress.width));
    }
    shown = line;
    await pause(Math.min(lookEveryMs, endMs - Date.now()), signal);
  }
}

/** Until then or the abort of the signal, whichever comes first. */
function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const over = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", over);
      resolve();
    };
    const timer = setTimeout(over, Math.max(0, ms));
    signal.addEventListener("abort", over);
  });
}
