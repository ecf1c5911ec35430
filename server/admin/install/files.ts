import {
  chmodSync,
  lchownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmdirSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import { execaSync } from "../../base/os/execa.ts";
import { createFile, flushSync, type Owner, replaceWith } from "../../base/os/files.ts";

// File operations that leave either the old or the new state after a crash. Paths are those of this machine.

/** A regular file, with its content in Base64, or a symbolic link. */
export type FileState = { type: "file"; content: string; mode: number } | { type: "link"; target: string };

/** Returns the state of a file, "other" for a directory or a special file, and undefined if nothing is there. */
export function readState(file: string): FileState | "other" | undefined {
  const stats = lstatSync(file, { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  if (stats.isSymbolicLink()) return { type: "link", target: readlinkSync(file) };
  if (!stats.isFile()) return "other";
  return { type: "file", content: readFileSync(file, "base64"), mode: stats.mode & 0o7777 };
}

export function fileState(content: string | Uint8Array, mode = 0o644): FileState {
  return { type: "file", content: Buffer.from(content).toString("base64"), mode };
}

export function writeState(file: string, state: FileState, owner?: Owner): void {
  replace(file, (draft) => {
    if (state.type === "file")
      return createFile(draft, Buffer.from(state.content, "base64"), { mode: state.mode, owner });
    symlinkSync(state.target, draft);
    if (owner !== undefined) lchownSync(draft, owner.uid, owner.gid);
  });
}

/** Copies a file or link with its mode, owner, times and extended attributes. */
export function copyFile(source: string, target: string): void {
  replace(target, (draft) => copyTo(source, draft));
}

/** Like `copyFile`, but creates a hard link if possible. Use it only if `source` is about to be replaced or removed. */
export function linkFile(source: string, target: string): void {
  replace(target, (draft) => {
    try {
      linkSync(source, draft);
    } catch {
      copyTo(source, draft);
    }
  });
}

export function moveFile(source: string, target: string): void {
  linkFile(source, target);
  removeFile(source);
}

export function removeFile(file: string): void {
  removeDraft(file);
  if (lstatSync(file, { throwIfNoEntry: false }) === undefined) return;
  rmSync(file);
  flushSync(dirname(file));
}

/** Removes what an interrupted write of `file` has left. */
export function removeDraft(file: string): void {
  rmSync(draftOf(file), { force: true });
}

/** Creates a directory whose mode does not depend on the umask. */
export function makeDirectory(directory: string, mode = 0o755, owner?: Owner): void {
  mkdirSync(directory, { mode });
  if (owner !== undefined) lchownSync(directory, owner.uid, owner.gid);
  chmodSync(directory, mode);
}

/** Removes a directory if it is empty and not a mount point. Returns false if it still exists. */
export function removeIfEmpty(directory: string): boolean {
  try {
    rmdirSync(directory);
    return true;
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return true;
    if (["ENOTEMPTY", "ENOTDIR", "EBUSY"].includes(errnoOf(error) ?? "")) return false;
    throw error;
  }
}

/** The name is fixed, so that a later run finds it. It starts with a dot, so that programs that read a whole directory skip it. */
function draftOf(file: string): string {
  return join(dirname(file), `.${basename(file)}.provision-new`);
}

function replace(file: string, create: (draft: string) => void): void {
  replaceWith(file, create, draftOf(file));
}

function copyTo(source: string, target: string): void {
  const result = execaSync("cp", ["-aT", "--", source, target], { reject: false });
  if (result.failed)
    throw new AppError("environment", `cannot copy ${source}: ${result.stderr || result.shortMessage}`);
}
