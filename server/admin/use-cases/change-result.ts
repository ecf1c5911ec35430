import { pollSockets } from "../../base/lib/slices.ts";
import { type Change, type InventoryView, noChange } from "../../state/inventory/change.ts";
import { allFiles, isEmptyDiff } from "../../state/inventory/diff.ts";
import type { Inventory, Plan } from "../../state/inventory/inventory.ts";
import { differencesOf, effectsOf, withLiveUpdates } from "../../state/inventory/plan-response.ts";
import type { Draft, Verdict } from "../../state/inventory/rules/review.ts";
import type { Directory } from "../../state/model/directory.ts";
import { FileDiffs, isFileContent } from "../../state/model/file-diffs.ts";
import type { Consent } from "../../state/model/hazards.ts";
import { planLines, type ShownChange } from "../../state/model/plan-text.ts";
import type { ChangeResult } from "../../state/model/responses/changes.ts";
import { privatePathsOf } from "../../state/model/settings/secret-files.ts";
import type { Author } from "../../state/store/history-store.ts";

export type ChangeDeps = { inventory: Inventory };

type Summary = Pick<ChangeResult, "changed" | "unchanged" | "failed">;

/** A command plans this. `summarize` runs once the change is known to be valid, and may still throw. */
export type CommandPlan = Draft & { summarize: () => Summary & Pick<ChangeResult, "warnings"> };

type Options = Consent & { dryRun?: boolean | undefined };

/** Makes the change of a command that edits nodes or groups, and describes it as a plan. */
export async function changeByCommand(
  { inventory }: ChangeDeps,
  planner: (view: InventoryView) => CommandPlan | Promise<CommandPlan>,
  options: Options,
  author: Author,
): Promise<ChangeResult> {
  const plan = async (view: InventoryView): Promise<Plan<ChangeResult>> => {
    const { summarize, ...draft } = await planner(view);
    return {
      ...draft,
      describe: async (verdict) => {
        const { warnings: own = [], ...summary } = summarize();
        const warnings = [...verdict.warnings, ...own];
        const result = await describeChange(draft.change, { ...verdict, warnings }, view, options);
        const { lines, changes } = result;
        return { response: { ...result, ...summary }, lines, isEmpty: changes.length === 0 };
      },
    };
  };
  return (await inventory.change(plan, options, author)).response;
}

async function describeChange(
  change: Change,
  { warnings, hazards, refusals, outcomes }: Verdict,
  { directory, isUp }: InventoryView,
  { dryRun = false, force }: Options,
): Promise<Omit<ChangeResult, keyof Summary>> {
  await pollSockets();
  const differences = differencesOf(change, allFiles);
  const changes = [...differences.groups, ...differences.nodes, ...(differences.services ?? [])];
  const hasEffect = !changes.every(isEmptyDiff);
  const allEffects = await effectsOf(hasEffect ? change : noChange, directory, isUp);
  const unforced = force === true ? [] : refusals.map(({ message }) => `${message}; it must be forced`);
  const allWarnings = [...warnings, ...unforced];
  const effects = { ...withLiveUpdates(allEffects), ...outcomes };
  // Only a dry run shows the content of files, so that it does not end up in the log of a script that stores them.
  if (!dryRun && effects.nodeFiles)
    effects.nodeFiles = effects.nodeFiles.map(({ diff: _diff, ...file }) => file);
  const hasContent =
    effects.nodeFiles !== undefined || changes.some(({ values }) => values.some(isFileContent));
  const lines =
    dryRun && hasContent
      ? linesWithDiffs(change, directory, effects)
      : planLines(hasEffect ? { ...differences, ...effects } : {});
  return {
    dryRun,
    lines,
    ...(allWarnings.length > 0 && { warnings: allWarnings }),
    ...(hazards.length > 0 && { hazards }),
    changes,
    ...effects,
  };
}

function linesWithDiffs(change: Change, directory: Directory, effects: ShownChange): string[] {
  const saved = [...change.savedGroups, ...change.updated].map(({ after }) => after);
  const owners = [...directory.groups(), ...directory.nodes(), ...change.added, ...saved];
  // A public file can be renewed from a local file that other users cannot read.
  const suspected = new Set(change.suspects?.map(({ path }) => path));
  const differences = differencesOf(change, privatePathsOf(owners).union(suspected));
  return planLines({ ...differences, ...effects }, new FileDiffs());
}
