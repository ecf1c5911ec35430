import { chmodSync, lchownSync, lstatSync } from "node:fs";
import path from "node:path";
import type { ImageVersion } from "../../state/model/image.ts";
import { attributesOf, setAttribute } from "./file-attributes.ts";
import { Tree } from "./foreign-tree.ts";
import type { Manifest } from "./manifest.ts";
import { createImageCatalog, manifestOf } from "./versions.ts";
import { entriesBelow } from "./walk.ts";

// A package gets the first free ID for its account, so a rebuild would give the data on nodes' disks and on NFS to another service.

export const kinds = ["UID", "GID"] as const;

type Kind = (typeof kinds)[number];

type Ids = ReadonlyMap<string, number>;

export type Accounts = Readonly<Record<Kind, Ids>>;

const accountFiles: Readonly<Record<Kind, string>> = { UID: "/etc/passwd", GID: "/etc/group" };

export type IdChange = { kind: Kind; name: string; from: number; to: number };

/** Returns true if the administrator has given an account this ID on purpose. `formerOwner` is another account that has had it. */
export type IsChosen = (account: {
  name: string;
  id: number;
  kind: Kind;
  formerOwner: string | undefined;
}) => boolean;

export const systemIds = { first: 100, last: 999 } as const;

export const ordinaryIds = { first: 1000, last: 59_999 } as const;

/** Packages take their IDs from these ranges, and the others are fixed (Debian Policy section 9.2.2). */
const ranges = [systemIds, ordinaryIds] as const;

const rangeOf = (id: number) => ranges.find(({ first, last }) => id >= first && id <= last);

function idsOf(tree: Tree, kind: Kind): Ids {
  const entries = tree.text(accountFiles[kind]).matchAll(/^([^:\n]+):[^:\n]*:(\d+):/gm);
  return new Map([...entries].map(([, name = "", id]) => [name, Number(id)]));
}

export function accountsOf(tree: Tree): Accounts {
  return { UID: idsOf(tree, "UID"), GID: idsOf(tree, "GID") };
}

/** Returns the accounts that both trees have, with different IDs. */
export function changedIds(before: Tree, after: Tree): IdChange[] {
  return kinds.flatMap((kind) => {
    const now = idsOf(after, kind);
    return [...idsOf(before, kind)].flatMap(([name, from]) => {
      const to = now.get(name) ?? from;
      return to === from ? [] : { kind, name, from, to };
    });
  });
}

/** Returns the versions of an image. The first one has the first say about an ID. */
export function versionsOf(
  image: Pick<ImageVersion, "name" | "architecture"> & { store: string },
): ImageVersion[] {
  const weight = ({ current, tags, architecture }: ImageVersion): number =>
    Number(current) * 4 + Number(tags.length > 0) * 2 + Number(architecture === image.architecture);
  return createImageCatalog(image.store)
    .list()
    .filter(({ name }) => name === image.name)
    .toSorted((left, right) => weight(right) - weight(left));
}

export type KeptIds = Pick<Manifest, "reservedIds"> & { notes: string[] };

/**
 * Gives the accounts of a tree, and their files, the IDs that they have had in the image's versions. The result lists the IDs of accounts
 * that the tree no longer has, because their data may still exist.
 */
export function keepIds(tree: Tree, image: Parameters<typeof versionsOf>[0], isChosen: IsChosen): KeptIds {
  const versions = versionsOf(image);
  const planFor = (kind: Kind) => {
    const [present, known] = [idsOf(tree, kind), knownIds(versions, kind)];
    const moves = planMoves(present, known, (name, id) => {
      const formerOwner = [...known].find((each) => each[1] === id && each[0] !== name)?.[0];
      return isChosen({ name, id, kind, formerOwner });
    });
    const texts = [...present].flatMap(([name, id]) =>
      moves.has(id) ? `${name} (${kind} ${moves.get(id)} instead of ${id})` : [],
    );
    const reserved = [...known].filter(([name]) => !present.has(name));
    return { moves, texts, reserved: Object.fromEntries(reserved) };
  };
  const [users, groups] = [planFor("UID"), planFor("GID")];
  const texts = [...users.texts, ...groups.texts];
  if (texts.length > 0) renumber(tree, users.moves, groups.moves);
  return {
    reservedIds: { UID: users.reserved, GID: groups.reserved },
    notes: noteFor("renumbered, to keep the IDs of earlier versions", texts),
  };
}

const noteFor = (subject: string, texts: readonly string[]): string[] =>
  texts.length === 0 ? [] : [`${subject}: ${texts.join(", ")}`];

/** Returns a sentence for the IDs in the site's sysusers.d that its accounts lack, because systemd-sysusers changes no account. */
export function unappliedIds(tree: Tree): string[] {
  const files = tree.filesBelow("/etc/sysusers.d").filter((file) => file.endsWith(".conf"));
  const lines = files.flatMap((file) => [...tree.text(file).matchAll(/^([ug])!?[ \t]+(\S+)[ \t]+(\d+)/gm)]);
  const texts = lines.flatMap(([, type, name = "", wanted]) => {
    const kind = type === "u" ? "UID" : "GID";
    const id = idsOf(tree, kind).get(name);
    return id === undefined || id === Number(wanted) ? [] : `${name} (${kind} ${id}, not ${wanted})`;
  });
  return noteFor(
    "sysusers.d cannot renumber an existing account, so use usermod or groupmod in a script",
    texts,
  );
}

/** The first version that has a name or an ID decides. */
function knownIds(versions: readonly ImageVersion[], kind: Kind): Ids {
  const known = new Map<string, number>();
  for (const version of versions) {
    const reserved = Object.entries(manifestOf(version)?.reservedIds?.[kind] ?? {});
    const taken = new Set(known.values());
    for (const [name, id] of [...idsOf(new Tree(version.root), kind), ...reserved])
      if (!known.has(name) && !taken.has(id) && rangeOf(id) !== undefined) known.set(name, id);
  }
  return known;
}

/** Returns the new number of each ID that must change. Accounts that share an ID move together. */
export function planMoves(
  present: Ids,
  known: Ids,
  isChosen: (name: string, id: number) => boolean,
): Map<number, number> {
  const reserved = new Set(known.values());
  const accounts = [...Map.groupBy(present, ([, id]) => id)].map(([id, entries]) => {
    const names = entries.map(([name]) => name);
    const wanted = names.flatMap((name) => known.get(name) ?? [])[0] ?? (reserved.has(id) ? undefined : id);
    const stays = wanted === id || rangeOf(id) === undefined || names.some((name) => isChosen(name, id));
    return { id, wanted, stays };
  });
  const taken = new Set(accounts.flatMap(({ id, stays }) => (stays ? id : [])));
  const unavailable = new Set([...reserved, ...present.values()]);
  const moves = new Map<number, number>();
  for (const { id, wanted } of accounts.filter(({ stays }) => !stays)) {
    const substitute = reserved.has(id) ? freeId(id, unavailable) : id;
    const target = wanted === undefined || taken.has(wanted) ? substitute : wanted;
    for (const set of [taken, unavailable]) set.add(target);
    if (target !== id) moves.set(id, target);
  }
  return moves;
}

/** Returns the next free ID in the range of `id`. If that is full, an ID above all ranges is still better than a shared one. */
function freeId(id: number, unavailable: ReadonlySet<number>): number {
  const { first, last } = rangeOf(id) ?? ranges[0];
  const size = last - first + 1;
  for (let step = 0; ; step += 1) {
    const candidate = step < size ? first + ((id - first + step) % size) : 60_000 + step;
    if (!unavailable.has(candidate)) return candidate;
  }
}

function renumber(tree: Tree, users: ReadonlyMap<number, number>, groups: ReadonlyMap<number, number>): void {
  const moved = (moves: typeof users, id: string): string => String(moves.get(Number(id)) ?? id);
  tree.edit(accountFiles.UID, (text) =>
    text.replaceAll(
      /^([^:\n]+:[^:\n]*):(\d+):(\d+):/gm,
      (_, start: string, uid: string, gid: string) => `${start}:${moved(users, uid)}:${moved(groups, gid)}:`,
    ),
  );
  tree.edit(accountFiles.GID, (text) =>
    text.replaceAll(/^([^:\n]+:[^:\n]*):(\d+):/gm, (_, start: string, gid: string) => {
      return `${start}:${moved(groups, gid)}:`;
    }),
  );
  const seen = new Set<bigint>();
  for (const { name } of entriesBelow(tree.root)) {
    const file = path.join(tree.root, name);
    const stat = lstatSync(file, { bigint: true });
    const [uid, gid] = [users.get(Number(stat.uid)), groups.get(Number(stat.gid))];
    // A file with several names must move only once.
    if ((uid ?? gid) === undefined || seen.has(stat.ino)) continue;
    seen.add(stat.ino);
    // A change of the owner clears the set-ID bits and the capabilities.
    const capabilities = attributesOf(file).filter(([each]) => each === "security.capability");
    lchownSync(file, uid ?? -1, gid ?? -1);
    if (stat.isFile()) chmodSync(file, Number(stat.mode) & 0o7777);
    for (const [each, value] of capabilities) setAttribute(file, each, value);
  }
}
