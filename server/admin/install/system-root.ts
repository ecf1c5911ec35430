import { lstatSync, readlinkSync, type Stats } from "node:fs";
import { basename, dirname, join } from "node:path";
import { AppError, errnoOf } from "../../base/lib/errors.ts";

/** Linux follows at most this many symbolic links in one path. */
const maxLinks = 40;

/** The file system that an installation changes: this machine's, or a directory tree that stands for another machine's. */
export class SystemRoot {
  /** Real path of the tree. */
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  get isThisMachine(): boolean {
    return this.directory === "/";
  }

  /** Resolves all symbolic links in `path` as a process inside the tree would, so that none leads out of it. */
  canonical(path: string): string {
    const pending = path.split("/");
    let resolved = "/";
    let links = 0;
    for (let name = pending.shift(); name !== undefined; name = pending.shift()) {
      const next = join(resolved, name);
      const file = join(this.directory, next);
      if (next === "/" || lstatOrUndefined(file)?.isSymbolicLink() !== true) {
        resolved = next;
        continue;
      }
      if (++links > maxLinks)
        throw new AppError(
          "environment",
          `${path}: too many levels of symbolic links; the limit is ${maxLinks}`,
        );
      const target = readlinkSync(file);
      if (target.startsWith("/")) resolved = "/";
      pending.unshift(...target.split("/"));
    }
    return resolved;
  }

  /** Returns where `path` is on this machine. A link in the last component is not followed. */
  locate(path: string): string {
    return join(this.directory, this.canonical(dirname(path)), basename(path));
  }

  /** Like `locate`, but follows a link in the last component. */
  follow(path: string): string {
    return join(this.directory, this.canonical(path));
  }

  lstat(path: string): Stats | undefined {
    return lstatOrUndefined(this.locate(path));
  }

  exists(path: string): boolean {
    return this.lstat(path) !== undefined;
  }

  /** Returns the canonical paths of the directories that must be created for `directory` to exist, outermost first. */
  missingDirectories(directory: string): string[] {
    const missing: string[] = [];
    for (let path = this.canonical(directory); !this.exists(path); path = dirname(path))
      missing.unshift(path);
    return missing;
  }
}

function lstatOrUndefined(file: string): Stats | undefined {
  try {
    return lstatSync(file, { throwIfNoEntry: false });
  } catch (error) {
    if (errnoOf(error) === "ENOTDIR") return undefined;
    throw error;
  }
}

/** Returns true if `path` is inside `directory`. */
export function isBelow(path: string, directory: string): boolean {
  return path.startsWith(`${directory}/`);
}
