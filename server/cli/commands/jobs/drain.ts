import type { Command } from "commander";
import { foldNames } from "../../../../common/fold-names.ts";
import { AppError } from "../../../lib/errors.ts";
import type { ChangeResponse } from "../../../model/change-requests.ts";
import { jobsOf, type JobStatusResponse, type NodeJobsResponse } from "../../../model/job-rules.ts";
import { reportChange } from "../../output/changes.ts";
import { act, type CommandText, define } from "../../define.ts";
import { addDrainOptions, type DrainOptions, followJobStatus } from "./drain-wait.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "let nodes run out of others' jobs, before they go away",
  description: `Sends no new jobs of others to nodes, and waits until those that run there have ended, saying how many are left. Then a node can be mended or taken away, and nobody's work is lost (provision reboot drains by itself). What its own users start on it stays there.

A node stays drained until provision undrain, over reboots too. Ctrl-C and --timeout end the waiting, not the draining. A node that is not up has no jobs.`,
  examples: [
    ["provision drain n003", "wait until n003 has no job of others left"],
    ["provision drain n003 && ssh n003 poweroff", "drained before it is switched off"],
    ["provision drain '@rack2' --timeout 600", "ten minutes at most; exit status 1 if some are left"],
    ["provision drain 'n[001-004]' --now", "end their jobs: whoever waits for one is told, and why"],
    ["provision drain n003 --no-wait", "come back at once; provision list-nodes says how it goes"],
  ],
  exitStatus: [
    "0  drained: none of the nodes has a job of others left",
    "1  jobs were left when --timeout had passed, or no head runs to tell the nodes",
    "2  wrong usage or an invalid value; nothing was changed",
  ],
};

/** `provision drain` */
export function addDrain(program: Command, context: CliContext): void {
  const command = define(program, "drain", text).argument(
    "<range>",
    "nodes to drain (provision help ranges)",
  );
  addDrainOptions(command);
  act<DrainOptions>(command, text, "changes", context, async (run, range = "") => {
    const { now = false, dryRun, wait } = run.options;
    const request = {
      range,
      change: { kind: "drain", now },
      ...(dryRun === true ? { dryRun } : {}),
    } as const;
    return await run.head(async (head) => {
      const answer = await head.call("POST /api/job-rules", request);
      const verb = { done: "draining", wouldBe: "would drain" };
      if (dryRun === true || !wait) return reportChange(run, verb, answer);
      if (run.options.json !== true) reportChange(run, verb, answer);
      const standings = await followJobStatus(run, head, {
        range,
        isLeft,
        leftText,
        interrupted: `they go on draining; to take it back: provision undrain '${range}'`,
      });
      return finish(run, standings, answer);
    });
  });
}

const isLeft = ({ settled }: NodeJobsResponse): boolean => settled === false;

function finish(run: Run<DrainOptions>, standings: JobStatusResponse, answer: ChangeResponse): number {
  const { terminal } = run;
  const left = standings.nodes.filter(isLeft);
  const names = foldNames(standings.nodes.map(({ name }) => name));
  if (run.options.json === true) run.json({ ...answer, ...standings });
  if (!standings.running && left.length > 0) {
    throw new AppError(
      "unavailable",
      `no head is running: nodes are told to drain when one does (${names})`,
      {
        hint: "provision serve",
      },
    );
  }
  if (left.length > 0) {
    terminal.err(
      `${leftText(left)}; they go on draining\ntry: provision drain '${foldNames(left.map(({ name }) => name))}' --now`,
    );
    return 1;
  }
  if (run.options.json !== true) terminal.out(`drained: ${names}`);
  return 0;
}

function leftText(left: JobStatusResponse["nodes"]): string {
  const jobs = left.reduce((sum, { guests = 0 }) => sum + guests, 0);
  const names = foldNames(left.map(({ name }) => name));
  return jobs === 0 ? `waiting for word of ${names}` : `${jobsOf(jobs)} left on ${names}`;
}
