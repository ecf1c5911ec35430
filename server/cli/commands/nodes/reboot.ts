import { type Command, Option } from "commander";
import { foldNames } from "../../../../common/fold-names.ts";
import { AppError } from "../../../lib/errors.ts";
import type { ChangeResponse } from "../../../model/change-requests.ts";
import { rebootText } from "../../../model/job-rules.ts";
import { reportChange } from "../../output/changes.ts";
import type { HeadClient } from "../../client.ts";
import { act, type CommandText, define } from "../../define.ts";
import { addDrainOptions, type DrainOptions, followJobStatus, type JobStatus } from "../jobs/drain-wait.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "drain nodes, reboot them, and wait until they are up",
  description: `Sends no new jobs of others to nodes. Each reboots as soon as the jobs have ended that run on it or were started from it, comes up with the image and the settings that it has by then, and takes jobs again, unless it was drained before. What runs on it without mexec is not waited for, and ends with it.

Ctrl-C and --timeout end the waiting, not the order; --cancel takes it back from nodes that have not begun. A node that is not up cannot be told.`,
  examples: [
    ["provision reboot n003", "when its jobs have ended; waits until it is up again"],
    ["provision reboot '@canary' --timeout 900", "exit status 1 unless all are back in a quarter of an hour"],
    ["provision reboot n003 --now", "end its jobs: whoever waits for one is told, and why"],
    ["provision reboot all --no-wait", "come back at once; provision list-nodes says how it goes"],
  ],
  exitStatus: [
    "0  all of the nodes have rebooted, and are up",
    "1  a node was not up, was not back when --timeout had passed, or had its order taken back; or no head runs",
    "2  wrong usage or an invalid value; nothing was changed",
  ],
};

/** `provision reboot` */
export function addReboot(program: Command, context: CliContext): void {
  const command = define(program, "reboot", text).argument(
    "<range>",
    "nodes to reboot (provision help ranges)",
  );
  addDrainOptions(command);
  command.addOption(new Option("--cancel", "take the order back").conflicts(["now", "timeout"]));
  act<DrainOptions & { cancel?: boolean }>(command, text, "changes", context, async (run, range = "") => {
    const { now = false, dryRun = false, wait } = run.options;
    return await run.head(async (head) => {
      if (run.options.cancel === true) {
        const answer = await head.call("POST /api/job-rules", {
          range,
          change: { kind: "cancel-reboot" },
          dryRun,
        });
        return reportChange(run, { done: "cancelled", wouldBe: "would cancel" }, answer);
      }
      const { running, nodes: before } = await head.call("GET /api/job-rules", { range });
      if (!running) {
        throw new AppError("unavailable", "no head is running, and nodes cannot boot without it", {
          hint: "provision serve",
        });
      }
      const answer = await head.call("POST /api/job-rules", {
        range,
        change: { kind: "reboot", now },
        dryRun,
      });
      const verb = { done: "rebooting", wouldBe: "would reboot" };
      if (dryRun || !wait) return reportChange(run, verb, answer);
      if (run.options.json !== true) reportChange(run, verb, answer);
      return await waitUntilUp(run, head, { range, answer, before });
    });
  });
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
    ordered.has(name) && (rebooting !== undefined || phase !== "up");
  const interrupted = `the order stands; to take it back: provision reboot '${range}' --cancel`;
  const standings = await followJobStatus(run, head, { range, isLeft, leftText, interrupted });
  const {
    left,
    spared,
    rebooted = [],
  } = Object.groupBy(
    standings.nodes.filter(({ name }) => ordered.has(name)),
    (node) => (isLeft(node) ? "left" : ran.get(node.name) === node.bootId ? "spared" : "rebooted"),
  );
  if (run.options.json === true)
    run.json({ ...answer, ...standings, rebooted: rebooted.map(({ name }) => name) });
  else if (rebooted.length > 0) terminal.out(`rebooted: ${namesOf(rebooted)}`);
  if (spared !== undefined) terminal.err(`not rebooted, the order was taken back: ${namesOf(spared)}`);
  if (left !== undefined) terminal.err(`not back yet: ${leftText(left)}\ntry: ${advice(left)}`);
  return answer.failed.length === 0 && rebooted.length === ordered.size ? 0 : 1;
}

const namesOf = (nodes: readonly JobStatus[]): string => foldNames(nodes.map(({ name }) => name));

/** `n001 3 jobs left, n[002-003] kernel` */
function leftText(left: readonly JobStatus[]): string {
  const steps = Map.groupBy(left, ({ phase, reboot }) => {
    if (phase !== "up") return phase;
    return reboot === undefined ? "no word yet" : rebootText(reboot);
  });
  return [...steps].map(([step, nodes]) => `${namesOf(nodes)} ${step}`).join(", ");
}

function advice(left: readonly JobStatus[]): string {
  const working = left.filter(({ reboot }) => reboot !== undefined && reboot.jobsLeft > 0);
  return working.length > 0
    ? `provision reboot '${namesOf(working)}' --now`
    : `provision why ${left[0]?.name}`;
}
