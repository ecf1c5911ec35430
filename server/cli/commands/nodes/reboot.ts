import { type Command, Option } from "commander";
import { foldNames } from "../../../../common/fold-names.ts";
import { AppError } from "../../../lib/errors.ts";
import type { ChangeResponse } from "../../../model/responses/changes.ts";
import { connectionsText, rebootText, slurmJobsText } from "../../../model/job-rules.ts";
import { reportChange } from "../../output/changes.ts";
import type { HeadClient } from "../../client.ts";
import { act, type CommandText, define } from "../../define.ts";
import {
  addDrainOptions,
  type DrainOptions,
  followJobStatus,
  isHeadRunning,
  type JobStatus,
} from "../jobs/drain-wait.ts";
import { withPowerCycles } from "../power/reboot-fallback.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "drain nodes, reboot them, and wait until they are up",
  description: `Stops placing remote jobs on the given nodes. Each node reboots as soon as all jobs that run on it or were submitted from it have finished; jobs started with mexec --migratable are moved to other nodes instead. It boots with its current image and settings and then accepts jobs again, unless it was drained before. Only jobs started with mexec or by Slurm and open connections of HTTP services delay the reboot; all other processes are stopped by it.

Without --timeout, the wait ends for a node that sends no boot request within 20 minutes of its shutdown. Ctrl-C and --timeout only stop the wait; the reboot stays pending. --cancel cancels it on nodes that have not started to reboot. A node that is not up cannot receive the request; --power-cycle restarts such nodes through their BMCs.`,
  examples: [
    ["provision reboot n003", "reboot n003 when its jobs have finished, and wait until it is up"],
    [
      "provision reboot '@canary' --timeout 900",
      "exit with status 1 unless all nodes are up again in 15 minutes",
    ],
    ["provision reboot n003 --now", "terminate its jobs and reboot; their submitters see the reason"],
    ["provision reboot all --no-wait", "return immediately; check progress with provision list-nodes"],
    ["provision reboot @rack1 --power-cycle", "also restart the nodes that are off or do not respond"],
    ["provision reboot all --cancel", "cancel all pending reboots"],
  ],
  exitStatus: [
    "0  all nodes have rebooted and are up",
    "1  a node was not up or did not come back, --timeout expired, a reboot was cancelled, or no head is running",
    "2  usage error or invalid value; nothing was changed",
  ],
};

/** `provision reboot` */
export function addReboot(program: Command, context: CliContext): void {
  const command = define(program, "reboot", text).argument(
    "<range>",
    "nodes to reboot (see provision help ranges)",
  );
  addDrainOptions(command);
  command.addOption(new Option("--cancel", "cancel a pending reboot").conflicts(["now", "timeout"]));
  command.addOption(new Option("--power-cycle", "power-cycle the nodes that are not up").conflicts("cancel"));
  act<DrainOptions & { cancel?: boolean; powerCycle?: boolean }>(
    command,
    text,
    "changes",
    context,
    async (run, range = "") => {
      const { now = false, dryRun = false, wait } = run.options;
      return await run.head(async (head) => {
        if (run.options.cancel === true) {
          const answer = await head.call("POST /api/v1/job-rules", {
            range,
            change: { kind: "cancel-reboot" },
            dryRun,
          });
          return reportChange(run, { done: "cancelled", wouldBe: "would cancel" }, answer);
        }
        const before = await head.list("GET /api/v1/job-rules", { range: range || undefined });
        if (!(await isHeadRunning(head))) {
          throw new AppError("unavailable", "no head is running, and nodes cannot boot without it", {
            hint: "provision serve",
          });
        }
        const change = { kind: "reboot", now } as const;
        const ordered = await head.call("POST /api/v1/job-rules", { range, change, dryRun });
        const answer = run.options.powerCycle === true ? await withPowerCycles(run, head, ordered) : ordered;
        const verb = { done: "rebooting", wouldBe: "would reboot" };
        if (dryRun || !wait) return reportChange(run, verb, answer);
        if (run.options.json !== true) reportChange(run, verb, answer);
        return await waitUntilUp(run, head, { range, answer, before });
      });
    },
  );
}

async function waitUntilUp(
  run: Run<DrainOptions>,
  head: HeadClient,
  { range, answer, before }: { range: string; answer: ChangeResponse; before: readonly JobStatus[] },
): Promise<number> {
  const { terminal } = run;
  const ordered = new Set([...answer.changed, ...answer.unchanged]);
  const ran = new Map(before.filter(({ phase }) => phase === "up").map(({ name, bootId }) => [name, bootId]));
  const isLeft = ({ name, phase, rebooting }: JobStatus): boolean =>
    ordered.has(name) && (rebooting !== undefined || (phase !== "up" && phase !== "local"));
  const interrupted = `the reboot is still pending; to cancel it: provision reboot '${range}' --cancel`;
  const statuses = await followJobStatus(run, head, {
    range,
    isLeft,
    isHopeless: ({ overdue = false }) => overdue,
    leftText,
    interrupted,
  });
  const {
    left,
    spared,
    rebooted = [],
  } = Object.groupBy(
    statuses.nodes.filter(({ name }) => ordered.has(name)),
    (node) => (isLeft(node) ? "left" : ran.get(node.name) === node.bootId ? "spared" : "rebooted"),
  );
  if (run.options.json === true)
    run.json({ ...answer, ...statuses, rebooted: rebooted.map(({ name }) => name) });
  else if (rebooted.length > 0) terminal.out(`rebooted: ${namesOf(rebooted)}`);
  if (spared !== undefined) terminal.err(`not rebooted because the reboot was cancelled: ${namesOf(spared)}`);
  if (left !== undefined) terminal.err(`reboot not finished: ${leftText(left)}\ntry: ${advice(left)}`);
  return answer.failed.length === 0 && rebooted.length === ordered.size ? 0 : 1;
}

const namesOf = (nodes: readonly JobStatus[]): string => foldNames(nodes.map(({ name }) => name));

/** Describes what the nodes wait for, such as `n001 (3 jobs left), n[002-003] (phase kernel)`. */
function leftText(left: readonly JobStatus[]): string {
  const steps = Map.groupBy(left, ({ phase, overdue, reboot, connections = 0, slurmJobs }) => {
    if (overdue) return "has not come back";
    if (phase === "down") return "no boot request yet";
    if (phase !== "up") return `phase ${phase}`;
    if (connections > 0) return `${connectionsText(connections)} left`;
    if (slurmJobs !== undefined) return slurmJobsText(slurmJobs);
    return reboot === undefined ? "no report yet" : rebootText(reboot);
  });
  return [...steps].map(([step, nodes]) => `${namesOf(nodes)} (${step})`).join(", ");
}

function advice(left: readonly JobStatus[]): string {
  const working = left.filter(
    ({ reboot, connections = 0, slurmJobs }) =>
      connections > 0 || slurmJobs !== undefined || (reboot?.jobsLeft ?? 0) > 0,
  );
  return working.length > 0
    ? `provision reboot '${namesOf(working)}' --now`
    : `provision why ${left[0]?.name}`;
}
