// A mount or a link with `{name}` or `{ip4}` gives each node a directory of its own. The data stays there when the node gets another name.
import { AppError } from "../../../base/lib/errors.ts";
import type { Directory } from "../../model/directory.ts";
import { lineagesOf } from "../../model/lineage.ts";
import { namesText } from "../../model/names-text.ts";
import type { ClusterNode, Group } from "../../model/node.ts";
import { effectiveSettings } from "../../model/settings/effective.ts";
import { withValuesOf } from "../../model/settings/placeholders.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import type { HistoryStore } from "../../store/history-store.ts";
import type { Notes, Proposed, Rule } from "./rule.ts";

type User = Pick<ClusterNode, "name" | "ip" | "machineId" | "groups" | "settings">;

/** A node gets the directory `place` with its new name or address. `left` is the one that it has now, if any. */
type Move = { node: ClusterNode; isNew: boolean; place: string; left: string | undefined };

type Lineages = Pick<Directory, "lineage">;

type History = Pick<HistoryStore, "formerPlaces">;

const hint = "move the directories on the file server to the new names, and force the change";

const ownPlaceholder = /\{(?:name|ip4)\}/;

/** Returns the rule that no rename or new address gives a machine the directory that another one has used last. */
export function ownDirectories(history: History): Rule {
  return async (review): Promise<Notes> => {
    const moves = review.restores ? [] : movesOf(review);
    if (moves.length === 0) return {};
    const owners = await lastUsers(moves, review, history);
    const { taken = [], others = [] } = Object.groupBy(moves, (move) =>
      takesOver(move, owners.get(move.place), review) ? "taken" : "others",
    );
    const abandoned = others.filter(
      ({ node, place, left }) =>
        left !== undefined && hasRun(node, review) && owners.get(place)?.machineId !== node.machineId,
    );
    const refused = messageOf(taken, ({ place }) => {
      const owner = owners.get(place)?.name;
      return `the machine would get the directory of another one (${place} of the former ${owner}`;
    });
    return {
      refusals: refused.map(
        (message) => new AppError("conflict", message, { hint, reason: { code: "taken-directory" } }),
      ),
      warnings: messageOf(
        abandoned,
        ({ place, left }) =>
          `the machine gets another directory at its next boot, so move its data (${left} -> ${place}`,
      ),
    };
  };
}

/** Returns one message for all moves, or none. `text` ends with an example after an opening parenthesis. */
function messageOf(moves: readonly Move[], text: (first: Move) => string): string[] {
  const names = namesText([...new Set(moves.map(({ node }) => node.name))]);
  return moves.slice(0, 1).map((first) => `${names}: ${text(first)}${moves.length > 1 ? ", ...)" : ")"}`);
}

function movesOf({ change, stored, proposed }: Proposed): Move[] {
  const moved = change.updated.filter(
    ({ before, after }) => before.name !== after.name || before.ip !== after.ip,
  );
  // A new machine may continue with the directory of the one that it replaces, so it counts only if that one stays under another name.
  if (moved.length === 0) return [];
  const added = change.added.flatMap(({ name }) => proposed.byName(name) ?? []);
  return [...moved, ...added.map((after) => ({ before: undefined, after }))].flatMap(({ before, after }) => {
    const present = before === undefined ? [] : placesOf(before, stored);
    return patternsOf(after, proposed).flatMap((pattern) => {
      const [place, former] = [withValuesOf(after, pattern), before && withValuesOf(before, pattern)];
      if (place === former || present.includes(place)) return [];
      const left = present.find((each) => each === former);
      return { node: after, isNew: before === undefined, place, left };
    });
  });
}

function takesOver({ node, isNew, left }: Move, owner: User | undefined, review: Proposed): boolean {
  if (owner === undefined || owner.machineId === node.machineId || !hasRun(owner, review)) return false;
  if (isNew) return review.change.updated.some(({ before }) => before === owner);
  // A spare without data of its own may replace a removed machine, as a new one may.
  const hasOwnData = left !== undefined && hasRun(node, review);
  return hasOwnData || nodesByMachine(review.proposed).has(owner.machineId);
}

/** A machine that has never run has written nothing. */
function hasRun({ machineId }: User, { stored, view }: Proposed): boolean {
  const node = nodesByMachine(stored).get(machineId);
  if (node !== undefined) return view.hasBeenUp?.(node) === true;
  const removed = view.removedMachines?.of(machineId);
  return removed !== undefined && removed.hasRun !== false;
}

const machineIndexes = new WeakMap<readonly ClusterNode[], Map<string, ClusterNode>>();

function nodesByMachine({ nodes }: Directory): Map<string, ClusterNode> {
  return machineIndexes.getOrInsertComputed(
    nodes(),
    (all) => new Map(all.map((node) => [node.machineId, node])),
  );
}

/** Returns the node that has each of the directories now, or else the one that had it last. Names can be shifted one command at a time. */
async function lastUsers(
  moves: readonly Move[],
  { stored }: Proposed,
  history: History,
): Promise<Map<string, User>> {
  const wanted = new Set(moves.map(({ place }) => place));
  const users = new Map<string, User>();
  const values = new Set(moves.flatMap(({ node }) => ownValuesOf(node)));
  const note = (user: User, lineages: Lineages): void => {
    if (!ownValuesOf(user).some((value) => values.has(value))) return;
    for (const place of placesOf(user, lineages)) if (wanted.delete(place)) users.set(place, user);
  };
  for (const node of stored.nodes()) note(node, stored);
  if (wanted.size === 0) return users;
  // A former node had the directories that its groups gave it at that time.
  const formerGroups = new Map<string, Group | undefined>();
  for await (const { nodes, groups } of history.formerPlaces()) {
    for (const [name, group] of groups) formerGroups.set(name, group);
    const lineage = lineagesOf((name) =>
      formerGroups.has(name) ? formerGroups.get(name) : stored.group(name),
    );
    for (const node of nodes) note(node, { lineage });
    if (wanted.size === 0) break;
  }
  return users;
}

/** Returns the values of `{name}` and `{ip4}`. Only a node that shares one of them can have had the same directory. */
function ownValuesOf({ name, ip }: User): string[] {
  return [name, ip.slice(ip.lastIndexOf("."))];
}

function placesOf(user: User, lineages: Lineages): string[] {
  return patternsOf(user, lineages).map((pattern) => withValuesOf(user, pattern));
}

const patterns = new WeakMap<EffectiveSettings, string[]>();

/** Returns a node's own directories as they are written, with their placeholders. */
function patternsOf({ groups, settings }: User, lineages: Lineages): string[] {
  // Without an address, the placeholders are not filled in.
  const written = effectiveSettings({ groups, ...(settings && { settings }) }, lineages);
  return patterns.getOrInsertComputed(written, ({ mounts = {}, files = {} }) => {
    const sources = Object.values(mounts).map(({ source = "", options = [] }) =>
      // An option such as CIFS's prefixpath selects a directory too. One with an address selects only a NIC.
      [source, ...options.filter((option) => option.includes("{name}"))].join(","),
    );
    const links = Object.values(files).flatMap(({ link }) => link ?? []);
    return [...sources, ...links].filter((text) => ownPlaceholder.test(text));
  });
}
