import type { ImageVersion } from "../../state/model/image.ts";
import {
  type Accounts,
  accountsOf,
  type IsChosen,
  kinds,
  ordinaryIds,
  systemIds,
  versionsOf,
} from "./account-ids.ts";
import { Tree } from "./foreign-tree.ts";
import type { Manifest } from "./manifest.ts";
import { manifestOf } from "./versions.ts";

// Decides which IDs the administrator has chosen, by comparing the accounts before and after each edit.

/** An edit describes how a tree was changed. `before` has its accounts before the shell, or before a definition's files and script. */
export type Edit =
  | { kind: "import"; before?: undefined }
  | { kind: "shell" | "upgrade"; before: Accounts }
  | { kind: "definition"; base?: ImageVersion; before?: Accounts };

type Image = Parameters<typeof versionsOf>[0];

type EditedIds = NonNullable<Manifest["editedIds"]>;

/** Returns the accounts that an edit has created or renumbered, and those that the edits of `parent` have. Call it before `keepIds`. */
export function editedIds(tree: Tree, { kind, before }: Edit, parent?: ImageVersion): EditedIds {
  const now = accountsOf(tree);
  const inherited = parent && manifestOf(parent)?.editedIds;
  const [UID = {}, GID = {}] = kinds.map((each) => {
    const isEdited = ([name, id]: [string, number]): boolean =>
      kind === "import" || (kind !== "upgrade" && before !== undefined && before[each].get(name) !== id);
    return { ...inherited?.[each], ...Object.fromEntries([...now[each]].filter(isEdited)) };
  });
  return { UID, GID };
}

/** Returns the IDs of an edit and of `parent` that no tool can have picked. Call it before `keepIds`. */
export function explicitIds(tree: Tree, edit: Edit, parent?: ImageVersion): EditedIds {
  const { before } = edit;
  const [now, edited] = [accountsOf(tree), editedIds(tree, edit)];
  const isNextFree = before === undefined ? () => true : nextFreeIds(now, edited, [before]);
  const inherited = parent && manifestOf(parent)?.explicitIds;
  const [UID = {}, GID = {}] = kinds.map((kind) => {
    const [had, has] = [[...(before?.[kind].keys() ?? [])], [...now[kind].keys()]];
    // usermod leaves an account in its line, while one that is removed and created again moves behind the others.
    const isModified = (name: string): boolean =>
      had.includes(name) &&
      has.slice(0, has.indexOf(name)).every((other) => had.slice(0, had.indexOf(name)).includes(other));
    const own = Object.entries(edited[kind]).filter(([name, id]) => isModified(name) || !isNextFree(id));
    return { ...inherited?.[kind], ...Object.fromEntries(own) };
  });
  return { UID, GID };
}

export function chosenIds(tree: Tree, edit: Edit, image: Image): IsChosen {
  // The IDs of an imported system are its own.
  if (edit.kind === "import") return () => true;
  const byBase = edit.kind === "definition" && edit.base ? chosenInBase(edit.base, image) : () => false;
  const { before } = edit;
  if (before === undefined) return byBase;
  const now = accountsOf(tree);
  const isNextFree = nextFreeIds(now, editedIds(tree, edit), [before]);
  const byScript = edit.kind === "definition" ? chosenByScript(now, image, isNextFree) : () => false;
  return (account) => {
    const { name, id, kind } = account;
    const earlier = before[kind].get(name);
    if (earlier !== undefined) return earlier !== id || edit.kind !== "definition" || byBase(account);
    const isRenamed = before[kind].values().some((each) => each === id);
    if (isRenamed) return true;
    return edit.kind !== "upgrade" && (!isNextFree(id) || byScript(account));
  };
}

/** A base keeps its IDs by itself, so versions that disagree show a choice. An account that its edits have created is one too. */
function chosenInBase(base: ImageVersion, image: Image): IsChosen {
  const accounts = accountsOf(new Tree(base.root));
  const edited = manifestOf(base)?.editedIds ?? { UID: {}, GID: {} };
  const others = versionsOf({ ...image, name: base.name })
    // A later version of the image itself has been built on this one.
    .filter(({ builtAtMs }) => base.name !== image.name || builtAtMs < base.builtAtMs)
    .map(({ root }) => accountsOf(new Tree(root)));
  const isNextFree = nextFreeIds(accounts, edited, others);
  return ({ name, id, kind, formerOwner }) => {
    if (accounts[kind].get(name) !== id) return false;
    if (others.some((other) => (other[kind].get(name) ?? id) !== id)) return true;
    // The base's next free ID is the one that the first package of the derived image has got.
    return Object.hasOwn(edited[kind], name) && (formerOwner === undefined || !isNextFree(id));
  };
}

/** Judges an account that a script has created with the next free ID. Such an ID shifts only if other accounts come or go. */
function chosenByScript(now: Accounts, image: Image, isNextFree: (id: number) => boolean): IsChosen {
  const [previous] = versionsOf(image);
  if (previous === undefined) return () => true;
  const earlier = accountsOf(new Tree(previous.root));
  const hasSameNames = kinds.every(
    (kind) => new Set(now[kind].keys()).symmetricDifference(earlier[kind]).size === 0,
  );
  const edited = manifestOf(previous)?.editedIds;
  const usedEarlier = new Set(
    kinds.flatMap((kind) => [...earlier[kind].values(), ...Object.values(edited?.[kind] ?? {})]),
  );
  return ({ name, id, kind, formerOwner }) => {
    const isOrdinary = id >= ordinaryIds.first;
    if (isOrdinary) {
      // Sites number their accounts consecutively, so the IDs that follow a renumbered account are chosen with it.
      const [leader, start] = startOfRun(now[kind], [name, id]);
      if (!isNextFree(start) && (earlier[kind].get(leader) ?? start) !== start) return true;
    }
    if (!earlier[kind].has(name)) return formerOwner === undefined || !now[kind].has(formerOwner);
    const last = edited?.[kind][name] ?? id;
    // Other accounts cannot shift a fixed ID, or move a system account into the ordinary range.
    return last !== id && (hasSameNames || (isOrdinary && !isNextOrdinary(last, usedEarlier)));
  };
}

/** Returns the account with the lowest of the consecutive ordinary IDs that lead up to `account`. */
function startOfRun(ids: Accounts["UID"], account: [string, number]): [string, number] {
  const below = ids.entries().find(([, id]) => id === account[1] - 1 && id >= ordinaryIds.first);
  return below === undefined ? account : startOfRun(ids, below);
}

/** useradd continues after the highest ordinary ID, even a fixed one, and adduser takes the first gap. */
const isNextOrdinary = (id: number, used: ReadonlySet<number>): boolean =>
  id === ordinaryIds.first || (id > ordinaryIds.first && used.has(id - 1));

/**
 * Returns a test for the IDs that a tool could have picked. Tools fill the system range from its ends, so only edited accounts lie
 * between such an ID and an end or an older account. They also avoid a number that is taken as the other kind of ID.
 */
function nextFreeIds(
  accounts: Accounts,
  edited: EditedIds,
  earlier: readonly Accounts[],
): (id: number) => boolean {
  const entries = kinds.flatMap((kind) =>
    [...accounts[kind]].map(([name, id]) => ({ id, isEdited: Object.hasOwn(edited[kind], name) })),
  );
  const used = new Set(entries.map(({ id }) => id));
  // An account may have left its ID only after the tool has run.
  const vacated = earlier.flatMap((each) =>
    kinds.flatMap((kind) =>
      [...each[kind]].flatMap(([name, id]) => (accounts[kind].get(name) === id ? [] : id)),
    ),
  );
  const older = new Set([...entries.flatMap(({ id, isEdited }) => (isEdited ? [] : id)), ...vacated]);
  const isInRange = (id: number): boolean => id >= systemIds.first && id <= systemIds.last;
  const leadsOn = (id: number, step: number): boolean =>
    !isInRange(id) || older.has(id) || (used.has(id) && leadsOn(id + step, step));
  const taken = used.union(older);
  return (id) => (isInRange(id) ? leadsOn(id + 1, 1) || leadsOn(id - 1, -1) : isNextOrdinary(id, taken));
}
