import { createInterface } from "node:readline/promises";
import type { PlannedChange, PlanResponse } from "../../../model/responses/changes.ts";
import type { HeadClient } from "../../client.ts";
import { reportPlan } from "./plan-report.ts";
import { usageError } from "../../output/problem.ts";
import type { Run } from "../../run.ts";

export type CarryOutFlags = { plan?: string; yes?: boolean; force?: boolean };

/** Computes and prints a plan, asks for confirmation if it removes anything, then applies exactly that plan. */
export async function carryOut(
  run: Run<CarryOutFlags>,
  plan: (head: HeadClient) => Promise<PlanResponse>,
  apply: (head: HeadClient, confirmed: { plan: string; force?: boolean }) => Promise<PlanResponse>,
): Promise<void> {
  const { json = false, dryRun = false, force = false } = run.options;
  await run.head(async (head) => {
    const planned = await plan(head);
    if (!json) reportPlan(run, planned);
    if (dryRun) {
      if (json) run.json(planned);
      else run.terminal.out(`plan ${planned.hash}`);
      return;
    }
    await confirm(run, planned);
    // What is carried out is what was shown: the head refuses if anything has been changed since.
    const done = await apply(head, { plan: run.options.plan ?? planned.hash, ...(force ? { force } : {}) });
    if (json) run.json(done);
    else if (done.number !== undefined)
      run.terminal.out(`applied as change ${done.number}; to undo: provision rollback ${done.number - 1}`);
  });
}

async function confirm(
  run: Run<CarryOutFlags>,
  { nodes, groups, services = [] }: PlanResponse,
): Promise<void> {
  const removed = [
    ...removedText([...nodes, ...groups], "node or group", "nodes or groups"),
    ...removedText(services, "service", "services"),
  ];
  if (removed.length === 0 || run.options.yes === true) return;
  const what = `this change removes ${removed.join(" and ")}`;
  // After `apply -` has read the file from the terminal, no answer can be read from it.
  if (run.terminal.interactive && run.options.json !== true && !process.stdin.readableEnded) {
    if (await isYes(`Warning: ${what}. Continue? [y/N] `, run.context.interrupt())) return;
    throw usageError("", "cancelled; nothing was changed");
  }
  throw usageError("--yes", `required because ${what}`);
}

function removedText(changes: readonly PlannedChange[], singular: string, plural: string): string[] {
  const count = changes.filter(({ change }) => change === "removed").length;
  return count === 0 ? [] : [`${count} ${count === 1 ? singular : plural}`];
}

async function isYes(text: string, signal: AbortSignal): Promise<boolean> {
  const question = createInterface({ input: process.stdin, output: process.stdout });
  try {
    return /^y(?:es)?$/i.test((await question.question(text, { signal })).trim());
  } finally {
    question.close();
  }
}
