import { removeTree } from "../../../common/remove-tree.ts";
import type { Data } from "./data.ts";
import { removeEmptyDirectory } from "./directory-changes.ts";
import { fileState, removeFile, writeState } from "./files.ts";
import { recordsDirectory } from "./manifest.ts";
import type { Session } from "./session.ts";
import { isBelow } from "./system-root.ts";

/** Read by packaging/debian/postrm. */
const purgeList = `${recordsDirectory}/purge.list`;

/** Deletes the data, and reports the directories that stay because they contain other files. */
export async function purgeData(session: Session, { trees, directories }: Data): Promise<void> {
  const { root } = session;
  for (const path of trees) {
    session.signal.throwIfAborted();
    if (!session.dryRun) await removeTree(root.locate(path));
    session.removed.add(root.locate(path));
    session.report({ action: "remove", type: "data", name: path });
  }
  const kept: string[] = [];
  for (const path of directories) {
    if (removeEmptyDirectory(session, path)) {
      session.report({ action: "remove", type: "directory", name: path });
    } else if (!kept.some((inner) => isBelow(inner, path))) {
      kept.push(path);
      const reason = "it contains other files, or is a link or a mount point";
      session.report({ action: "keep", type: "directory", name: path, reason });
    }
  }
  discardPurgeList(session);
}

/** Records what `apt purge` must delete after the package's files are gone. */
export function savePurgeList({ root, manifest, dryRun }: Session, { trees, directories }: Data): void {
  const inTree = (path: string): string =>
    root.locate(path).slice(root.isThisMachine ? 0 : root.directory.length);
  const lines = [
    ...trees.map((path) => `tree ${inTree(path)}\n`),
    ...directories.map((path) => `directory ${inTree(path)}\n`),
    ...manifest.entries.flatMap((entry) => (entry.type === "group" ? [`group ${entry.name}\n`] : [])),
  ];
  if (!dryRun) writeState(root.locate(purgeList), fileState(lines.join(""), 0o600));
}

export function discardPurgeList({ root, dryRun }: Session): void {
  if (!dryRun) removeFile(root.locate(purgeList));
}
