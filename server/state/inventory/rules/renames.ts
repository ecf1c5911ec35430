import { foldNames } from "../../../../common/fold-names.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { Directory } from "../../model/directory.ts";
import type { ClusterNode, Group } from "../../model/node.ts";
import { proposedDirectory } from "../affected-nodes.ts";
import { type Change, noChange } from "../change.ts";
import type { Comparison, Outcomes } from "../outcomes.ts";
import { type NewNames, newNamesOf } from "./new-names.ts";
import type { Notes, Proposed } from "./rule.ts";

/** `subject` is a file, a service or a partition, and `text` precedes the names of the nodes in a message. */
type Effect = { subject: string; text: string; nodes: ClusterNode[] };

const mostListed = 5;

/**
 * Refuses a rename that would do more to running nodes than replace names. An effect counts only if the new names alone would have it,
 * both before and after the other values of the same change, because those are meant to have effects.
 */
export async function renameEffects(review: Proposed): Promise<Notes> {
  const { change, stored, proposed, view, restores, outcomes } = review;
  const names = restores ? undefined : newNamesOf(change, stored, proposed);
  if (names === undefined) return {};
  let effects = effectsOn(view.isUp, await outcomes(), review);
  for (const comparisonOf of change.renamesGroup === true ? [] : [namesFirst, namesLast]) {
    if (effects.length === 0) break;
    const alone = comparisonOf(names, review);
    effects = shared(effects, effectsOn(view.isUp, await outcomes(alone), alone));
  }
  if (effects.length === 0) return {};
  const texts = effects.map(({ text, nodes }) => `${text} ${foldNames(nodes.map(({ name }) => name))}`);
  const listed = texts.slice(0, mostListed);
  if (texts.length > mostListed) listed.push(`${texts.length - mostListed} more`);
  const message = `the rename changes more than names on nodes that are up: ${listed.join("; ")}`;
  const hint =
    "first let the template, range or slurm.conf accept the new name, or review a dry run and force the rename";
  return { refusals: [new AppError("conflict", message, { hint, reason: { code: "rename-effects" } })] };
}

/** Returns the files that differ in more than the names, and the memberships that are lost. */
function effectsOn(
  isUp: (node: ClusterNode) => boolean,
  { shown, files }: Outcomes,
  { stored, proposed }: Pick<Comparison, "stored" | "proposed">,
): Effect[] {
  const running = (names: readonly string[], { byName }: Directory): ClusterNode[] =>
    names.flatMap((name) => byName(name) ?? []).filter(isUp);
  return [
    ...files.map(({ path, change, beyondNames }) => ({
      subject: path,
      text: `${path} ${change === "unknown" ? "may" : "would"} change on`,
      nodes: running(beyondNames, proposed),
    })),
    ...(shown.members ?? []).map(({ kind, name, left }) => ({
      subject: `${kind} ${name}`,
      text: `the ${kind} ${name} would lose`,
      nodes: running(left, stored),
    })),
  ].filter(({ nodes }) => nodes.length > 0);
}

function shared(effects: readonly Effect[], others: readonly Effect[]): Effect[] {
  const keys = new Set(others.flatMap(({ subject, nodes }) => nodes.map(({ id }) => `${id} ${subject}`)));
  return effects
    .map((effect) => ({
      ...effect,
      nodes: effect.nodes.filter(({ id }) => keys.has(`${id} ${effect.subject}`)),
    }))
    .filter(({ nodes }) => nodes.length > 0);
}

/** Returns the comparison for only the new names of a change. Neither side has the removed nodes, whose names others may get. */
function namesFirst(names: NewNames, { change, stored }: Proposed): Comparison {
  const remaining = proposedDirectory(stored, { ...noChange, removed: change.removed });
  return renamingOf(names, { ...remaining, services: stored.services });
}

/** Returns the comparison of a change's result with the old names and with the new ones. Neither side has the added nodes. */
function namesLast(names: NewNames, { change, stored, proposed }: Proposed): Comparison {
  const added = change.added.flatMap(({ name }) => proposed.byName(name) ?? []);
  const oldNames = {
    nodes: names.nodes.map(({ before, after }) => ({ before: after, after: before })),
    groups: new Map(names.groups.entries().map(([old, name]) => [name, old] as const)),
    all: names.all,
  };
  const result = proposedDirectory(proposed, { ...noChange, removed: added });
  const services = stored
    .services()
    .map(
      (service) => change.savedServices.find(({ after }) => after.name === service.name)?.after ?? service,
    );
  return renamingOf(names, { ...renamingOf(oldNames, result).proposed, services: () => services });
}

function renamingOf({ nodes, groups, all }: NewNames, stored: Directory): Comparison {
  const nodeNames = new Map(nodes.map(({ before, after }) => [before.id, after.name]));
  const isMember = (owner: Pick<Group, "groups">): boolean =>
    owner.groups?.some((name) => groups.has(name)) === true;
  const renamed = (names: readonly string[]): string[] => names.map((name) => groups.get(name) ?? name);
  const changedGroups = stored.groups().filter((group) => groups.has(group.name) || isMember(group));
  const renaming: Change = {
    ...noChange,
    updated: stored
      .nodes()
      .filter((node) => nodeNames.has(node.id) || isMember(node))
      .map((before) => ({
        before,
        after: { ...before, name: nodeNames.get(before.id) ?? before.name, groups: renamed(before.groups) },
      })),
    savedGroups: changedGroups.map((group) => ({
      before: groups.has(group.name) ? undefined : group,
      after: { ...group, name: groups.get(group.name) ?? group.name, groups: renamed(group.groups ?? []) },
    })),
    removedGroups: changedGroups.filter(({ name }) => groups.has(name)),
  };
  return { change: renaming, stored, proposed: proposedDirectory(stored, renaming), names: all };
}
