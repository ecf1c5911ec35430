import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { Owner } from "../../base/os/files.ts";
import { makeDirectory, removeIfEmpty } from "./files.ts";
import type { DirectoryEntry } from "./manifest.ts";
import type { Session } from "./session.ts";
import { isBelow } from "./system-root.ts";

/** Creates a directory and its missing parents. An existing directory keeps its mode and owner. */
export function installDirectory(
  session: Session,
  { feature, path, mode, owner }: { feature: string; path: string; mode?: number; owner?: Owner },
): void {
  const { root, manifest } = session;
  const missing = root.missingDirectories(path);
  for (const directory of missing) {
    const isKnown = manifest.entries.some((entry) => entry.type === "directory" && entry.path === directory);
    if (!isKnown) manifest.add({ type: "directory", feature, path: directory });
    else if (session.dryRun) continue;
    if (!session.dryRun) {
      if (directory === missing.at(-1)) makeDirectory(root.locate(directory), mode, owner);
      else makeDirectory(root.locate(directory));
    }
    session.report({ action: "create", type: "directory", name: directory });
  }
}

/** Removes a directory if it is empty. One that holds other recorded changes passes to the feature of those. */
export function undoDirectory(session: Session, entry: DirectoryEntry): void {
  const { root, manifest } = session;
  const directory = root.locate(entry.path);
  const user = manifest.entries.find(
    (other) => other.type !== "group" && isBelow(root.locate(other.path), directory),
  );
  if (user !== undefined) {
    if (user.feature === entry.feature) return;
    entry.feature = user.feature;
    return manifest.save();
  }
  if (root.exists(entry.path)) {
    const action = { type: "directory", name: entry.path } as const;
    if (removeEmptyDirectory(session, entry.path)) session.report({ action: "remove", ...action });
    else session.report({ action: "keep", ...action, reason: "it contains other files" });
  }
  manifest.remove(entry);
}

/** Removes a directory if it is empty. Returns true if it is gone, or would be without the dry run. */
export function removeEmptyDirectory({ root, dryRun, removed }: Session, path: string): boolean {
  const directory = root.locate(path);
  if (root.lstat(path)?.isDirectory() !== true) return false;
  const isGone = dryRun
    ? readdirSync(directory).every((name) => removed.has(join(directory, name)))
    : removeIfEmpty(directory);
  if (isGone) removed.add(directory);
  return isGone;
}
