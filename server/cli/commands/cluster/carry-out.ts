import type { PlannedChange, PlanResponse } from "../../../state/model/responses/changes.ts";
import type { HeadClient } from "../../client.ts";
import { reportPlan } from "./plan-report.ts";
import { usageError } from "../../output/problem.ts";
import type { Run } from "../../run.ts";
import { withFlagWording } from "../../../admin/api/inventory-flags.ts";
import { ask } from "../../prompt.ts";

export type CarryOutFlags = { plan?: string; yes?: boolean; force?: boolean };

/** Computes and prints a plan, asks for confirmation if it removes anything, then applies exactly that plan. */
export async function carryOut(
  run: Run<CarryOutFlags>,
  plan: (head: HeadClient) => Promise<PlanResponse>,
  apply: (head: HeadClient, confirmed: { plan: string; force: boolean | undefined }) => Promise<PlanResponse>,
): Promise<void> {
  const { json = false, dryRun = false, force } = run.options;
  await run.head(async (head) => {
    const planned = await withFlagWording(plan(head));
    if (!json) reportPlan(run, planned);
    if (dryRun) {
      if (json) run.json(planned);
      else run.terminal.out(`plan ${planned.hash}`);
      return;
    }
    await confirm(run, planned);
    // With the hash, the head refuses the change if it would differ from the printed plan.
    const done = await withFlagWording(apply(head, { plan: run.options.plan ?? planned.hash, force }));
    if (json) run.json(done);
    else if (done.number !== undefined)
      run.terminal.out(`applied as change ${done.number}; to undo: provision rollback ${done.number - 1}`);
  });
}

async function confirm(
  run: Run<CarryOutFlags>,
  { nodes, groups, services = [], secrets = [] }: PlanResponse,
): Promise<void> {
  const removed = [
    ...removedText([...nodes, ...groups], "node or group", "nodes or groups"),
    ...removedText(services, "service", "services"),
  ];
  const verbs = { removed: "removes", replaced: "replaces", published: "publishes" };
  const effects = [
    ...(removed.length === 0 ? [] : [`removes ${removed.join(" and ")}`]),
    ...[...Map.groupBy(secrets, ({ change }) => change)].map(
      ([change, some]) =>
        `${verbs[change]} ${some.length === 1 ? `the secret ${some[0]?.path}` : `${some.length} secrets`}`,
    ),
  ];
  if (effects.length === 0 || run.options.yes === true) return;
  const what = `this change ${effects.join(", and ")}`;
  // After `apply -` has read the file from the terminal, no answer can be read from it.
  if (run.terminal.interactive && run.options.json !== true && !process.stdin.readableEnded) {
    if (await ask(`Warning: ${what}. Continue? [y/N] `, run.context.interrupt())) return;
    throw usageError("", "cancelled; nothing was changed");
  }
  throw usageError("--yes", `required because ${what}`);
}

function removedText(changes: readonly PlannedChange[], singular: string, plural: string): string[] {
  const count = changes.filter(({ change }) => change === "removed").length;
  return count === 0 ? [] : [`${count} ${count === 1 ? singular : plural}`];
}
