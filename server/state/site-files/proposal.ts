import { isDeepStrictEqual } from "node:util";
import type { ValidationError } from "../../base/lib/errors.ts";
import {
  isPartOf,
  itemOf,
  keepsMode,
  type SentEntry,
  type SiteEntry,
  type SiteFiles,
  siteFilesOf,
  type StoredEntry,
} from "../model/site-files.ts";
import { digestOf, itemsOf, outranks, type OwnItem } from "./own-files.ts";

/** The files of a directory, or for a rollback the former value of each path that has changed since. */
export type WantedFiles =
  | { entries: readonly SentEntry[]; merge: boolean; unread?: readonly ValidationError[] }
  | { former: ReadonlyMap<string, StoredEntry | undefined> };

export type EntryChange = { path: string; before: SiteEntry | undefined; after: SiteEntry | undefined };

export type Proposal = {
  /** The files to store. This is the stored map itself if nothing changes. */
  files: SiteFiles;
  /** The items that the request has, whether or not they change. */
  requested: string[];
  /** Compares what is in effect before and after, which may be a file of the head. */
  changes: EntryChange[];
  /** The head's local files that are in use, differ from the site's, and would be overridden. */
  overridden: (OwnItem & { item: string })[];
  warnings: string[];
  /** The paths whose local files only their owner can read. */
  ownerOnly?: ReadonlySet<string>;
};

/** Decides what to store, and which of the head's local files that overrides. The `skipped` items and directories stay as they are. */
export function proposeFiles(
  stored: SiteFiles,
  wanted: WantedFiles | undefined,
  ownItem: (item: string) => OwnItem | undefined,
  skipped: readonly string[] = [],
): Proposal {
  const proposal: Proposal = { files: stored, requested: [], changes: [], overridden: [], warnings: [] };
  if (wanted === undefined) return proposal;
  const edits = new Map(
    [...editsOf(stored, wanted)].filter(([path]) => !skipped.some((each) => isPartOf(each, path))),
  );
  const present = itemsOf(stored.values());
  const next = itemsOf(new Map([...stored, ...edits]).values().filter((entry) => entry !== undefined));
  const privateEntries = [...stored.values()].filter((entry) => entry.private === true);
  proposal.requested = [...new Set(edits.keys().map(itemOf))].sort();
  for (const item of proposal.requested) {
    const [before, sent, own] = [present.get(item) ?? [], next.get(item) ?? [], ownItem(item)];
    const inEffect = own && outranks(own, before) ? own.entries : before;
    const given =
      "former" in wanted
        ? sent
        : withKeptPrivacy(sent, inEffect.length > 0 ? inEffect : privateEntries, proposal.warnings);
    const overrides = own && overrideOf(own, before, given, "former" in wanted);
    const after = given.map(({ overrides: _former, ...entry }) => ({
      ...entry,
      ...(overrides && { overrides }),
    }));
    const [usesOwn, willUseOwn] = [before, after].map((entries) =>
      own && outranks(own, entries) ? own : undefined,
    );
    if (usesOwn && !willUseOwn && overrides?.isEdit === true) proposal.overridden.push({ ...usesOwn, item });
    if (willUseOwn)
      proposal.warnings.push(`the head's own ${willUseOwn.place} will be used; delete it if it is obsolete`);
    else if (own?.digest === digestOf(before) && own.digest !== digestOf(after))
      proposal.warnings.push(
        `${own.place} is a copy of the former version; the head uses it again only if it is edited`,
      );
    const effects = differences(usesOwn?.entries ?? before, willUseOwn?.entries ?? after);
    const changes = effects.length > 0 ? effects : differences(before, after);
    proposal.changes.push(...changes);
    next.set(item, changes.length > 0 ? after : before);
  }
  if (proposal.changes.length > 0) proposal.files = siteFilesOf([...next.values()].flat());
  return proposal;
}

/** Git does not record that a file is private, so a new clone must not publish it, even under another name. */
function withKeptPrivacy(
  entries: readonly StoredEntry[],
  known: readonly SiteEntry[],
  warnings: string[],
): StoredEntry[] {
  const secrets = known.filter((entry) => entry.private === true);
  return entries.map((entry) => {
    const { path, base64 = "" } = entry;
    const wasPrivate = secrets.some(
      (old) => old.path === path || (keepsMode(path) && base64 !== "" && old.base64 === base64),
    );
    if (entry.private === true || !wasPrivate) return entry;
    if (keepsMode(path))
      warnings.push(`${path} stays private; to let all users read it, first apply the site without it`);
    return { ...entry, private: true };
  });
}

function editsOf(stored: SiteFiles, wanted: WantedFiles): ReadonlyMap<string, StoredEntry | undefined> {
  if ("former" in wanted) return wanted.former;
  const removed = wanted.merge ? [] : stored.keys().map((path) => [path, undefined] as const);
  return new Map<string, StoredEntry | undefined>([...removed, ...siteFilesOf(wanted.entries)]);
}

function overrideOf(
  { digest }: OwnItem,
  before: readonly StoredEntry[],
  after: readonly StoredEntry[],
  isRollback: boolean,
): StoredEntry["overrides"] {
  if (digest === digestOf(after) || digest === digestOf(before)) return { digest, isEdit: false };
  const present = before[0]?.overrides;
  if (present?.digest !== digest) return { digest, isEdit: true };
  // A rollback also undoes the decision to override an edit.
  return isRollback && present.isEdit ? after[0]?.overrides : present;
}

function differences(former: readonly SiteEntry[], next: readonly SiteEntry[]): EntryChange[] {
  const [one, other] = [siteFilesOf(former), siteFilesOf(next)];
  const valueOf = (entry: SiteEntry | undefined): unknown =>
    entry && [entry.base64, entry.link, entry.executable === true, entry.private === true];
  return [...new Set([...one.keys(), ...other.keys()])]
    .sort()
    .map((path) => ({ path, before: one.get(path), after: other.get(path) }))
    .filter(({ before, after }) => !isDeepStrictEqual(valueOf(before), valueOf(after)));
}
