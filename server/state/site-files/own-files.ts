// A head's local files are those beside its configuration and in its template directory. `apply` never writes them.
// Such a file takes precedence over a stored one, unless the stored one overrides exactly that version of it.
import { createHash } from "node:crypto";
import { dirname, join } from "node:path";
import { AppError, messageOf, orUndefined } from "../../base/lib/errors.ts";
import { limits } from "../../base/lib/limits.ts";
import {
  itemOf,
  keepsMode,
  kindOf,
  type SiteEntry,
  type SiteFiles,
  siteFilesOf,
  type StoredEntry,
} from "../model/site-files.ts";
import { listEntries, withContent } from "./listing.ts";

/** `file` is the configuration file, or any other path in its directory. */
export type OwnPlaces = { file: string; templates?: string | undefined };

export type OwnItem = { place: string; entries: readonly SiteEntry[]; digest: string };

export function ownPlace({ file, templates }: OwnPlaces, item: string): string | undefined {
  if (kindOf(item) !== "template") return join(dirname(file), item);
  return templates && join(templates, item.slice("templates/".length));
}

/** Returns the head's own version of an item, if it has one. @throws AppError if that cannot be read */
export function readOwnItem(places: OwnPlaces, item: string): OwnItem | undefined {
  const place = ownPlace(places, item);
  if (place === undefined) return undefined;
  const onError = (_path: string, cause: unknown): never => {
    if (cause instanceof AppError) throw cause;
    throw new AppError("environment", `cannot read ${place}: ${messageOf(cause)}`, { cause });
  };
  // The listing starts at the top, because the directories above a file of Slurm decide whether it is private.
  const top = kindOf(item) === "slurm" ? item.replace(/\/.*/, "") : item;
  const listed = [...listEntries(ownPlace(places, top) ?? place, top, { onError })];
  const entries = listed
    .filter(({ entry }) => itemOf(entry.path) === item)
    .map((each) => {
      // A vendor's installer can have gigabytes, so its size stands for its content.
      const size = each.file?.size ?? 0;
      return size > limits.siteBytes ? { ...each.entry, base64: btoa(`\0${size}`) } : withContent(each);
    });
  return entries.length === 0 ? undefined : { place, entries, digest: digestOf(entries) };
}

/** Returns the same text for entries that have the same effect. */
export function digestOf(entries: readonly SiteEntry[]): string {
  const hash = createHash("sha256");
  for (const { path, base64, link, executable = false, private: isPrivate = false } of siteFilesOf(
    entries,
  ).values())
    hash.update(JSON.stringify([path, base64, link, executable, isPrivate && keepsMode(path)]));
  return hash.digest("hex");
}

export function itemsOf(entries: Iterable<StoredEntry>): Map<string, StoredEntry[]> {
  return Map.groupBy(entries, ({ path }) => itemOf(path));
}

/** Returns true if the head's own version of an item is used instead of the stored entries. */
export function outranks(own: OwnItem, stored: readonly StoredEntry[]): boolean {
  return own.digest !== stored[0]?.overrides?.digest && own.digest !== digestOf(stored);
}

/** Returns the stored entries that `isWanted` selects and that no file of the head outranks. */
export function entriesInEffect(
  places: OwnPlaces,
  files: SiteFiles,
  isWanted: (path: string) => boolean,
): StoredEntry[] {
  return [...itemsOf(files.values().filter(({ path }) => isWanted(path)))].flatMap(([item, entries]) => {
    const own = readOwnItem(places, item);
    return own !== undefined && outranks(own, entries) ? [] : entries;
  });
}

/** Adds the templates of the head's own directory to the stored files, where they are in effect. Those that others cannot read are private. */
export function withOwnTemplates(files: SiteFiles, { templates }: Pick<OwnPlaces, "templates">): SiteFiles {
  if (templates === undefined) return files;
  // The rendering reports a template that cannot be read.
  const own = [...listEntries(templates, "templates", { onError: () => undefined })].flatMap((listed) => {
    const entry = orUndefined(() => withContent(listed));
    if (entry === undefined || listed.file === undefined) return [];
    const stored = files.get(entry.path);
    const item = { place: listed.file.place, entries: [entry], digest: digestOf([entry]) };
    if (stored !== undefined && !outranks(item, [stored])) return [];
    return { ...entry, private: (listed.file.mode & 0o004) === 0 };
  });
  return siteFilesOf([...files.values(), ...own]);
}
