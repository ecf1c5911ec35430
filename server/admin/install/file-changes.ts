import { createHash } from "node:crypto";
import type { Owner } from "../../base/os/files.ts";
import { describeDifference } from "./difference.ts";
import {
  type FileState,
  linkFile,
  moveFile,
  readState,
  removeDraft,
  removeFile,
  writeState,
} from "./files.ts";
import type { FileEntry } from "./manifest.ts";
import { cleanUpOriginal, originalPath, prepareOriginal } from "./originals.ts";
import type { Action, Conflict, Session } from "./session.ts";

// Each step is in the manifest before it happens, and both functions decide by what is on disk. A run can therefore
// continue or undo one that was interrupted at any point.

type Current = ReturnType<typeof readState>;

/** Writes a file or link, and keeps the original. */
export async function installFile(
  session: Session,
  { feature, path, state, owner }: { feature: string; path: string; state: FileState; owner?: Owner },
): Promise<void> {
  const { root, manifest } = session;
  const known = manifest.entries.find(
    (each): each is FileEntry => each.type === "file" && each.path === path,
  );
  const entry: FileEntry = known ?? { type: "file", feature, path, written: [state] };
  const current = readState(root.locate(path));
  const isOriginal = known === undefined ? current !== undefined : isUnsavedOriginal(session, entry, current);

  if (current !== undefined && !isOriginal) {
    if (digest(current) === digest(state) && hasOwner(session, path, owner))
      return recordWritten(session, entry, [state]);
    if (!isAsWritten(entry, current)) {
      const isOutdated = entry.written.some((each) => digest(each) !== digest(state));
      if (!isOutdated)
        return session.report({ action: "keep", type: state.type, name: path, reason: edited });
      if (!(await resolve(session, entry, "update", edited))) return;
    }
  }

  if (isOriginal) entry.original ??= { path: originalPath(root, path), digest: digest(current) };
  if (known === undefined) manifest.add(entry);
  else recordWritten(session, entry, [...entry.written, state]);
  const original = isOriginal ? entry.original?.path : undefined;
  if (!session.dryRun) {
    if (original !== undefined) linkFile(root.locate(path), prepareOriginal(root, original));
    writeState(root.locate(path), state, owner);
  }
  recordWritten(session, entry, [state]);
  session.report({
    action: isOriginal ? "replace" : current === undefined ? "create" : "update",
    type: state.type,
    name: path,
    ...(state.type === "link" ? { target: state.target } : {}),
    ...(original === undefined ? {} : { original }),
  });
}

/** Puts the original back, or removes the file if there was none. A file that is kept stays in the manifest. */
export async function undoFile(session: Session, entry: FileEntry): Promise<void> {
  const { root } = session;
  const file = root.locate(entry.path);
  const current = readState(file);
  const saved =
    entry.original !== undefined && root.exists(entry.original.path) ? entry.original.path : undefined;
  const isRestored = isUnsavedOriginal(session, entry, current);

  if (current !== undefined && !isRestored) {
    const reason = refusalOf(entry, current, saved);
    if (
      reason !== undefined &&
      !(await resolve(session, entry, saved === undefined ? "remove" : "restore", reason))
    )
      return;
  }

  const action = { type: lastWritten(entry).type, name: entry.path };
  if (saved !== undefined) {
    if (!session.dryRun) moveFile(root.locate(saved), prepareOriginal(root, entry.path));
    session.report({ action: "restore", ...action, original: saved });
  } else if (current !== undefined && !isRestored) {
    if (!session.dryRun) removeFile(file);
    session.removed.add(file);
    session.report({ action: "remove", ...action });
  }
  if (!session.dryRun) {
    removeDraft(file);
    if (entry.original !== undefined) cleanUpOriginal(root, entry.original.path);
  }
  session.manifest.remove(entry);
}

const edited = "it was edited after Provision wrote it";

function refusalOf(entry: FileEntry, current: Current, saved: string | undefined): string | undefined {
  if (!isAsWritten(entry, current)) return edited;
  if (entry.original !== undefined && saved === undefined)
    return `its original, ${entry.original.path}, is missing`;
  return undefined;
}

/** Returns true if the file may be overwritten. Otherwise reports that it is kept. */
async function resolve(
  session: Session,
  entry: FileEntry,
  intent: Conflict["intent"],
  reason: string,
): Promise<boolean> {
  const { path } = entry;
  const file = session.root.locate(path);
  const current = readState(file) ?? "other";
  const kept: Action = { action: "keep", type: lastWritten(entry).type, name: path };
  if (entry.original !== undefined && session.root.exists(entry.original.path))
    kept.original = entry.original.path;
  if (current === "other") {
    session.report({ ...kept, reason: "it is no longer a regular file or a link", difference: "" });
    return false;
  }
  const difference = describeDifference(path, file, lastWritten(entry), current);
  if (await session.mayOverwrite({ path, reason, difference, intent })) return true;
  session.report({ ...kept, reason, difference });
  return false;
}

/** Returns true if the file is the original and has no copy: it was not replaced yet, or has been restored. */
function isUnsavedOriginal({ root }: Session, { original }: FileEntry, current: Current): boolean {
  return original !== undefined && digest(current) === original.digest && !root.exists(original.path);
}

/** Returns true if overwriting the file loses nothing, because Provision wrote it or has saved it. */
function isAsWritten(entry: FileEntry, current: Current): boolean {
  return [entry.original?.digest, ...entry.written.map(digest)].includes(digest(current));
}

function hasOwner({ root }: Session, path: string, owner: Owner | undefined): boolean {
  const stats = root.lstat(path);
  return owner === undefined || (stats?.uid === owner.uid && stats.gid === owner.gid);
}

function recordWritten({ manifest }: Session, entry: FileEntry, states: FileState[]): void {
  if (states.map(digest).join() === entry.written.map(digest).join()) return;
  entry.written = states;
  manifest.save();
}

function lastWritten({ written }: FileEntry): FileState {
  return written.reduce((_, state) => state);
}

function digest(state: Current): string {
  if (typeof state !== "object") return state ?? "absent";
  const text = state.type === "link" ? `link ${state.target}` : `file ${state.mode} ${state.content}`;
  return createHash("sha256").update(text).digest("hex");
}
