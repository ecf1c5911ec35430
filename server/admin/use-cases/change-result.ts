import { pollSockets } from "../../base/lib/slices.ts";
import { type Change, noChange } from "../../state/inventory/change.ts";
import { allFiles, isEmptyDiff } from "../../state/inventory/diff.ts";
import type { Inventory } from "../../state/inventory/inventory.ts";
import { differencesOf, effectsOf, withLiveUpdates } from "../../state/inventory/plan-response.ts";
import type { Directory } from "../../state/model/directory.ts";
import { FileDiffs, isFileContent } from "../../state/model/file-diffs.ts";
import { type Consent, refuseHazards } from "../../state/model/hazards.ts";
import { planLines, type ShownChange } from "../../state/model/plan-text.ts";
import type { ChangeResult, Hazard } from "../../state/model/responses/changes.ts";
import { privatePathsOf } from "../../state/model/settings/secret-files.ts";
import type { Author } from "../../state/store/history-store.ts";

export type ChangeDeps = { inventory: Inventory };

type Options = {
  directory: Directory;
  dryRun: boolean;
  author: Author;
  warnings?: readonly string[];
  consent?: Consent;
  /** The hazards that only the request shows. */
  hazards?: readonly Hazard[];
};

/**
 * Describes a validated change as a plan, and commits it unless it is empty, a dry run or refused. Call it inside `Inventory.exclusive`.
 * The description comes first, because it compares with the stored inventory and the history records its lines.
 */
export async function describeAndCommit(
  { inventory }: ChangeDeps,
  change: Change,
  { directory, dryRun, author, warnings = [], consent = {}, hazards: known = [] }: Options,
): Promise<Omit<ChangeResult, "changed" | "unchanged" | "failed">> {
  const hazards = [...inventory.hazards(change), ...known];
  refuseHazards(hazards, consent);
  await pollSockets();
  const differences = differencesOf(change, allFiles);
  const changes = [...differences.groups, ...differences.nodes, ...(differences.services ?? [])];
  const hasEffect = !changes.every(isEmptyDiff);
  const allEffects = await effectsOf(hasEffect ? change : noChange, directory, inventory.isUp);
  const effects = withLiveUpdates(allEffects);
  // Only a dry run shows the content of files, so that it does not end up in the log of a script that stores them.
  const showsFiles = dryRun && changes.some(({ values }) => values.some(isFileContent));
  const lines = showsFiles
    ? linesWithDiffs(change, directory, effects)
    : planLines(hasEffect ? { ...differences, ...effects } : {});
  if (!dryRun && changes.length > 0) await inventory.commit(change, lines, author);
  return {
    dryRun,
    lines,
    ...(warnings.length > 0 && { warnings }),
    ...(hazards.length > 0 && { hazards }),
    changes,
    ...effects,
  };
}

function linesWithDiffs(change: Change, directory: Directory, effects: ShownChange): string[] {
  const saved = [...change.savedGroups, ...change.updated].map(({ after }) => after);
  const owners = [...directory.groups(), ...directory.nodes(), ...change.added, ...saved];
  const differences = differencesOf(change, privatePathsOf(owners));
  return planLines({ ...differences, ...effects }, new FileDiffs());
}
