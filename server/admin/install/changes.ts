import { dirname } from "node:path";
import { AppError } from "../../base/lib/errors.ts";
import type { Owner } from "../../base/os/files.ts";
import { installDirectory, undoDirectory } from "./directory-changes.ts";
import { installFile, undoFile } from "./file-changes.ts";
import { fileState } from "./files.ts";
import { installGroup, undoGroup } from "./group-changes.ts";
import { type Entry, Manifest } from "./manifest.ts";
import type { Session } from "./session.ts";

// Recorded changes to the head's system. A feature lists what it needs and calls `applyFeature` inside `withSession`.

/** Something that a feature needs. Missing parent directories are created. `owner` defaults to the calling user. */
export type Change =
  | { type: "file"; path: string; content: string | Uint8Array; mode?: number; owner?: Owner }
  | { type: "link"; path: string; target: string }
  | { type: "directory"; path: string; mode?: number; owner?: Owner }
  | { type: "group"; name: string };

export type SessionOptions = Omit<Session, "manifest" | "removed">;

/** Locks and loads the manifest for the duration of `use`. */
export async function withSession<T>(
  options: SessionOptions,
  use: (session: Session) => Promise<T>,
): Promise<T> {
  const manifest = new Manifest(options.root, { readOnly: options.dryRun });
  try {
    return await use({ ...options, manifest, removed: new Set() });
  } finally {
    manifest.close();
  }
}

/** Makes `changes` the feature's complete set of changes: applies them, and undoes earlier ones that are not among them. */
export async function applyFeature(
  session: Session,
  feature: string,
  changes: readonly Change[],
): Promise<void> {
  for (const change of changes) checkChange(session, feature, change);
  for (const change of changes) {
    session.signal.throwIfAborted();
    await applyChange(session, feature, change);
  }
  const needed = new Set(changes.map((change) => keyOf(session, change)));
  const obsolete = session.manifest.entries.filter(
    (entry) => entry.feature === feature && !needed.has(keyOf(session, entry)),
  );
  await undoEntries(session, obsolete, false);
}

/** Undoes the changes of one feature. `purge` also removes groups that have members. */
export async function undoFeature(session: Session, feature: string, { purge = false } = {}): Promise<void> {
  const entries = session.manifest.entries.filter((entry) => entry.feature === feature);
  await undoEntries(session, entries, purge);
}

/** Returns the names of the features that have recorded changes, oldest first. */
export function installedFeatures({ manifest }: Session): string[] {
  return [...new Set(manifest.entries.map((entry) => entry.feature))];
}

/** Finds the refusals that would stop a run halfway. */
function checkChange({ root, manifest }: Session, feature: string, change: Change): void {
  if (change.type === "group") return;
  const { path } = change;
  const directory = change.type === "directory" ? path : dirname(path);
  const [firstMissing] = root.missingDirectories(directory);
  const existing = firstMissing === undefined ? root.canonical(directory) : dirname(firstMissing);
  const hint = "move it away, then run this again";
  if (root.lstat(existing)?.isDirectory() !== true)
    throw new AppError("conflict", `cannot create ${path}: ${existing} is not a directory`, { hint });
  if (change.type === "directory") return;
  const stats = root.lstat(path);
  if (stats !== undefined && !stats.isFile() && !stats.isSymbolicLink())
    throw new AppError("conflict", `cannot replace ${path}: it is not a regular file or a link`, { hint });
  const other = manifest.entries.find(
    (entry) =>
      entry.type === "file" && entry.feature !== feature && root.locate(entry.path) === root.locate(path),
  );
  if (other !== undefined) {
    throw new AppError("conflict", `cannot change ${path}: it belongs to the feature ${other.feature}`, {
      hint: `provision uninstall --feature ${other.feature}`,
    });
  }
}

async function applyChange(session: Session, feature: string, change: Change): Promise<void> {
  if (change.type === "group") return installGroup(session, feature, change.name);
  if (change.type === "directory") return installDirectory(session, { ...change, feature });
  installDirectory(session, { feature, path: dirname(change.path) });
  const state =
    change.type === "link"
      ? { type: change.type, target: change.target }
      : fileState(change.content, change.mode);
  return installFile(session, { ...change, feature, state });
}

async function undoEntries(session: Session, entries: readonly Entry[], purge: boolean): Promise<void> {
  for (const entry of entries.toReversed()) {
    session.signal.throwIfAborted();
    if (entry.type === "file") await undoFile(session, entry);
    else if (entry.type === "group") await undoGroup(session, entry, purge);
  }
  const directories = entries.filter((entry) => entry.type === "directory");
  for (const entry of directories.toSorted((left, right) => right.path.length - left.path.length))
    undoDirectory(session, entry);
}

function keyOf({ root }: Session, item: Change | Entry): string {
  if (item.type === "group") return `group ${item.name}`;
  return item.type === "directory" ? `directory ${root.canonical(item.path)}` : `file ${item.path}`;
}
