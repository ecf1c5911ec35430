import { lstatSync } from "node:fs";
import { dirname, join } from "node:path";
import { namesOf } from "../../base/os/ownership.ts";
import { escapeControls } from "../../../common/escape-controls.ts";
import { listOrEmpty } from "../../base/os/files.ts";
import { removeTree } from "../../../common/remove-tree.ts";
import type { Data } from "./data.ts";
import { removeEmptyDirectory } from "./directory-changes.ts";
import { fileState, removeFile, writeState } from "./files.ts";
import { recordsDirectory } from "./manifest.ts";
import type { Session } from "./session.ts";
import { isBelow } from "./system-root.ts";

/** Read by packaging/debian/postrm. */
const purgeList = `${recordsDirectory}/purge.list`;

/** Returns the paths to show: a directory that is deleted completely stands for its contents. */
export function summaryOf({ trees, directories, foreign, configured }: Data): string[] {
  const kept = [...foreign, ...configured];
  const whole = new Set(
    directories.filter((each) => !kept.some((path) => path === each || isBelow(path, each))),
  );
  return [...whole, ...trees].filter((path) => !whole.has(dirname(path))).toSorted();
}

/** Deletes the data, and reports what stays. @throws TreeRemovalError, in which case the purge can be repeated */
export async function purgeData(session: Session, data: Data): Promise<void> {
  const { root } = session;
  const shown = new Set(summaryOf(data));
  for (const path of data.trees) {
    session.signal.throwIfAborted();
    if (!session.dryRun) await removeTree(root.locate(path));
    session.removed.add(root.locate(path));
    if (shown.has(path)) session.report({ action: "remove", type: "data", name: path });
  }
  const kept = data.foreign.map((path) => root.locate(path));
  for (const name of data.foreign)
    session.report({
      action: "keep",
      type: "data",
      name,
      reason: "Provision did not create it, or it is or contains a mount point",
    });
  for (const path of data.directories) {
    const directory = root.locate(path);
    if (!removeEmptyDirectory(session, path)) {
      const reason = whyKept(session, path, kept);
      if (reason !== undefined) session.report({ action: "keep", type: "directory", name: path, reason });
      kept.push(directory);
    } else if (shown.has(path)) session.report({ action: "remove", type: "data", name: path });
    else if (data.configured.includes(path))
      session.report({ action: "remove", type: "directory", name: path });
  }
  discardPurgeList(session);
}

/** Returns undefined if the directory contains only paths that have been reported. */
function whyKept({ root, removed }: Session, path: string, reported: readonly string[]): string | undefined {
  const directory = root.locate(path);
  const names = listOrEmpty(directory).filter((name) => !removed.has(join(directory, name)));
  if (names.length === 0 || root.lstat(path)?.isDirectory() !== true) return "it is a link or a mount point";
  const others = names.filter((name) => !reported.includes(join(directory, name)));
  return others.length === 0 ? undefined : `it contains other files: ${namesOf(others)}`;
}

/** Records what `apt purge` must delete after the package's files are gone. The inode numbers reveal a path that changes until then. */
export function savePurgeList(
  { root, manifest, dryRun }: Session,
  { trees, directories, foreign }: Data,
): void {
  const inTree = (path: string): string =>
    root.locate(path).slice(root.isThisMachine ? 0 : root.directory.length);
  const lines = [
    ...trees.map(
      (path) => `inode ${lstatSync(root.locate(path), { bigint: true }).ino}\ntree ${inTree(path)}\n`,
    ),
    ...directories.map((path) => `directory ${inTree(path)}\n`),
    ...foreign.map((path) => `foreign ${escapeControls(path)}\n`),
    ...manifest.entries.flatMap((entry) => (entry.type === "group" ? [`group ${entry.name}\n`] : [])),
  ];
  if (!dryRun) writeState(root.locate(purgeList), fileState(lines.join(""), 0o600));
}

export function discardPurgeList({ root, dryRun }: Session): void {
  if (!dryRun) removeFile(root.locate(purgeList));
}
