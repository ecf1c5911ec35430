// A mount or a link with `{name}` or `{ip4}` gives each node a directory of its own. The data stays there when the node gets another name.
import { AppError } from "../../../base/lib/errors.ts";
import type { Directory } from "../../model/directory.ts";
import { namesText } from "../../model/names-text.ts";
import type { ClusterNode } from "../../model/node.ts";
import { effectiveSettings } from "../../model/settings/effective.ts";
import { withValuesOf } from "../../model/settings/placeholders.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import type { HistoryStore } from "../../store/history-store.ts";
import type { Notes, Proposed, Rule } from "./rule.ts";

type User = Pick<ClusterNode, "name" | "ip" | "machineId" | "groups" | "settings">;

/** A node gets the directory `place` with its new name or address. `left` is the one that it has now, unless the node is new. */
type Move = { node: ClusterNode; place: string; left: string | undefined };

type History = Pick<HistoryStore, "formerNodes">;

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
    return patternsOf(after, proposed)
      .map((pattern) => ({
        node: after,
        place: withValuesOf(after, pattern),
        left: before && withValuesOf(before, pattern),
      }))
      .filter(({ place, left }) => place !== left && !present.includes(place));
  });
}

function takesOver({ node, left }: Move, owner: User | undefined, review: Proposed): boolean {
  if (owner === undefined || owner.machineId === node.machineId || !hasRun(owner, review)) return false;
  return left !== undefined || review.change.updated.some(({ before }) => before === owner);
}

/** A machine that has never run has written nothing. */
function hasRun({ machineId }: User, { stored, view }: Proposed): boolean {
  const node = nodesByMachine(stored).get(machineId);
  return node === undefined
    ? view.removedMachines?.of(machineId) !== undefined
    : view.hasBeenUp?.(node) === true;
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
  const note = (user: User): void => {
    if (!ownValuesOf(user).some((value) => values.has(value))) return;
    for (const place of placesOf(user, stored)) if (wanted.delete(place)) users.set(place, user);
  };
  for (const node of stored.nodes()) note(node);
  if (wanted.size === 0) return users;
  for await (const former of history.formerNodes()) {
    note(former);
    if (wanted.size === 0) break;
  }
  return users;
}

/** Returns the values of `{name}` and `{ip4}`. Only a node that shares one of them can have had the same directory. */
function ownValuesOf({ name, ip }: User): string[] {
  return [name, ip.slice(ip.lastIndexOf("."))];
}

function placesOf(user: User, directory: Directory): string[] {
  return patternsOf(user, directory).map((pattern) => withValuesOf(user, pattern));
}

const patterns = new WeakMap<EffectiveSettings, string[]>();

/** Returns a node's own directories as they are written, with their placeholders. */
function patternsOf({ groups, settings }: User, directory: Directory): string[] {
  // Without an address, the placeholders are not filled in.
  const written = effectiveSettings({ groups, ...(settings && { settings }) }, directory);
  return patterns.getOrInsertComputed(written, ({ mounts = {}, files = {} }) => {
    const sources = Object.values(mounts).map(({ source = "", options = [] }) =>
      // An option such as CIFS's prefixpath selects a directory too. One with an address selects only a NIC.
      [source, ...options.filter((option) => option.includes("{name}"))].join(","),
    );
    const links = Object.values(files).flatMap(({ link }) => link ?? []);
    return [...sources, ...links].filter((text) => ownPlaceholder.test(text));
  });
}
