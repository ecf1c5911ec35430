import { constants, copyFileSync, linkSync } from "node:fs";
import { basename, dirname } from "node:path";
import { errnoOf } from "../base/lib/errors.ts";
import { flushSync, listOrEmpty } from "../base/os/files.ts";

/**
 * Keeps a file that is about to be replaced by a rename, and returns its new path. The name is that of `cp --backup=numbered`,
 * which Provision and most other programs skip when they read a directory.
 */
export function keepBeside(path: string): string {
  const prefix = `${basename(path)}.~`;
  const taken = listOrEmpty(dirname(path)).map((name) =>
    name.startsWith(prefix) ? Number(/^(\d{1,9})~$/.exec(name.slice(prefix.length))?.[1] ?? 0) : 0,
  );
  for (let number = taken.reduce((most, each) => Math.max(most, each), 0) + 1; ; number += 1) {
    const copy = `${path}.~${number}~`;
    try {
      linkOrCopy(path, copy);
      return copy;
    } catch (error) {
      if (errnoOf(error) !== "EEXIST") throw error;
    }
  }
}

/** A hard link also keeps the owner, the times and the ACL, but not every file system has them. */
function linkOrCopy(path: string, copy: string): void {
  try {
    linkSync(path, copy);
  } catch {
    copyFileSync(path, copy, constants.COPYFILE_EXCL);
    flushSync(copy);
  }
}
