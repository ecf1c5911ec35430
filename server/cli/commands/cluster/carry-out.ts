import type { PlannedChange, PlanResponse } from "../../../state/model/responses/changes.ts";
import type { HeadClient } from "../../client.ts";
import { reportPlan } from "./plan-report.ts";
import { usageError } from "../../output/errors.ts";
import type { Run } from "../../run.ts";
import { withFlagWording } from "../../inventory-flags.ts";
import { ask } from "../../prompt.ts";

export type CarryOutFlags = {
  plan?: string;
  yes?: boolean;
  force?: boolean;
  bmcMoved?: boolean;
  overrideEdits?: boolean;
};

/** Computes and prints a plan, asks for confirmation if it removes anything, then applies exactly that plan. */
export async function carryOut(
  run: Run<CarryOutFlags>,
  plan: (head: HeadClient) => Promise<PlanResponse>,
  apply: (
    head: HeadClient,
    confirmed: {
      plan?: string;
      force?: boolean | undefined;
      bmcMoved?: boolean | undefined;
      overrideEdits?: boolean;
      dryRun?: boolean;
    },
  ) => Promise<PlanResponse>,
): Promise<void> {
  const { json = false, dryRun = false, force, bmcMoved, yes = false, overrideEdits = false } = run.options;
  await run.head(async (head) => {
    let planned = await withFlagWording(plan(head));
    // A script must neither fail because of a repair that was made on the head, nor undo it.
    const isScript = yes || (!dryRun && !canAsk(run));
    if (overrideEdits ? planned.keptEdits !== undefined : planned.overriddenEdits !== undefined && isScript)
      planned = await withFlagWording(apply(head, { dryRun: true, overrideEdits }));
    if (!json) reportPlan(run, planned);
    if (dryRun) {
      if (json) run.json(planned);
      else {
        reportRemaining(run, planned);
        run.terminal.out(`plan ${planned.hash}`);
      }
      return;
    }
    await confirm(run, planned);
    const { overriddenEdits } = planned;
    if (overriddenEdits !== undefined && !overrideEdits)
      await askOrRequire(
        run,
        "--override-edits",
        `this change overrides the head's own ${overriddenEdits.join(", ")}`,
      );
    // With the hash, the head refuses the change if it would differ from the printed plan.
    const done = await withFlagWording(
      apply(head, {
        plan: run.options.plan ?? planned.hash,
        force,
        bmcMoved,
        ...(overriddenEdits && { overrideEdits: true }),
      }),
    );
    if (done.keptEdits !== undefined)
      run.log().warn({}, `to override the head's own ${done.keptEdits.join(", ")}, add --override-edits`);
    reportApplied(run, planned, done);
  });
}

/** Prints the result of a plan that has been printed before. */
export function reportApplied(run: Run, planned: PlanResponse, done: PlanResponse): void {
  if (run.options.json === true) return run.json(done);
  for (const warning of new Set(done.warnings).difference(new Set(planned.warnings)))
    run.log().warn({}, warning);
  if (done.number !== undefined)
    run.terminal.out(`applied as change ${done.number}; to undo: provision rollback ${done.number - 1}`);
  reportRemaining(run, done);
}

/** Prints what the administrator still has to do. */
export function reportRemaining(
  { terminal }: Run,
  { applied, overriddenEdits = [], remaining = [] }: PlanResponse,
): void {
  for (const place of overriddenEdits)
    terminal.out(
      applied
        ? `the head's own ${place} is no longer used; delete it`
        : terminal.paint("red", `overriding the head's own ${place} requires --override-edits`),
    );
  if (remaining.length > 0) terminal.out("remaining steps:");
  for (const { command, reason } of remaining) terminal.out(`  ${command}  # ${reason}`);
}

async function confirm(
  run: Run<CarryOutFlags>,
  { nodes, groups, services = [], secrets = [], siteFiles = [] }: PlanResponse,
): Promise<void> {
  const removed = [
    ...removedText([...nodes, ...groups], "node or group", "nodes or groups"),
    ...removedText(services, "service", "services"),
    ...removedText(
      siteFiles.filter(({ inUse }) => inUse),
      "site file in use",
      "site files in use",
    ),
  ];
  const verbs = { removed: "removes", replaced: "replaces", published: "publishes" };
  const effects = [
    ...(removed.length === 0 ? [] : [`removes ${removed.join(" and ")}`]),
    // A script gets only the warnings, because the head refuses to drop or publish a secret by omission.
    ...[...Map.groupBy(canAsk(run) ? secrets : [], ({ change }) => change)].map(
      ([change, some]) =>
        `${verbs[change]} ${some.length === 1 ? `the secret ${some[0]?.path}` : `${some.length} secrets`}`,
    ),
    ...siteFiles
      .filter(({ mode }) => mode?.before.endsWith("0") === true && !mode.after.endsWith("0"))
      .map(({ path }) => `lets all users read ${path}`),
  ];
  if (effects.length === 0 || run.options.yes === true) return;
  await askOrRequire(run, "--yes", `this change ${effects.join(", and ")}`);
}

function canAsk(run: Run): boolean {
  // After `apply -` has read the file from the terminal, no answer can be read from it.
  return run.terminal.interactive && run.options.json !== true && !process.stdin.readableEnded;
}

async function askOrRequire(run: Run, flag: string, what: string): Promise<void> {
  if (canAsk(run)) {
    if (await ask(`Warning: ${what}. Continue? [y/N] `, run.context.interrupt())) return;
    throw usageError("", "cancelled; nothing was changed");
  }
  throw usageError(flag, `required because ${what}`);
}

function removedText(
  changes: readonly Pick<PlannedChange, "change">[],
  singular: string,
  plural: string,
): string[] {
  const count = changes.filter(({ change }) => change === "removed").length;
  return count === 0 ? [] : [`${count} ${count === 1 ? singular : plural}`];
}
