import { dirname, isAbsolute, join } from "node:path";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { changed, type ImportReport, lost, type Place, syntaxError } from "./report.ts";

/** A text file. `name` is its name in messages, and `path` is absolute. */
export type Source = {
  name: string;
  path: string;
  text: string;
  /** The directories that the user has named and that contain this file of an Ansible inventory. Default: its own directory. */
  inventories?: readonly string[];
};

/** Access to the files that a source refers to. */
export type FileSystem = {
  /** Returns the size of a regular file or the sorted names in a directory; undefined if the path is neither or is not readable. */
  inspect: (path: string) => number | readonly string[] | undefined;
  read: (path: string) => string;
  /** Returns the encoding in which a file that has been read had invalid bytes, if there was one. */
  failedEncoding?: () => string | undefined;
};

/** Each included file counts as at least this size, which also limits their number. */
const leastBytes = 512;

/** Returns true for hidden files and editors' backups, which dnsmasq also skips in a directory. */
export function isBackupName(name: string): boolean {
  return /^\.|~$|^#.*#$/.test(name);
}

/** Follows references to other files, within limits on depth and total size. */
export class Includes {
  readonly #files: FileSystem;
  readonly #report: ImportReport;
  readonly #open: Source[] = [];
  readonly #included = new Set<string>();
  #bytes = 0;

  constructor(files: FileSystem, report: ImportReport) {
    this.#files = files;
    this.#report = report;
  }

  /** Reads the files named by the user, except those that an earlier one has included. */
  readAll(sources: readonly Source[], read: (source: Source) => void): void {
    for (const source of sources) if (!this.#included.has(source.path)) this.#within(source, read);
  }

  /** Returns true for a file that another one has included. */
  has(path: string): boolean {
    return this.#included.has(path);
  }

  /** Returns true if a directory has a file that is not in `named` and has not been included, or is too deep to tell. */
  hasUnread(path: string, named: ReadonlySet<string>, depth = 0): boolean {
    const found = this.#files.inspect(path);
    if (typeof found !== "object") return !named.has(path) && !this.has(path);
    const isUnread = (name: string): boolean => this.hasUnread(join(path, name), named, depth + 1);
    return depth > limits.includeDepth || found.some((name) => !isBackupName(name) && isUnread(name));
  }

  /** Reads a file, or the files of a directory. Call it from within `read`. A missing file is reported as lost. */
  follow(
    reference: string,
    place: Place,
    read: (source: Source) => void,
    accepts: (name: string) => boolean = () => true,
  ): void {
    const path = this.#candidates(reference).find((each) => this.#files.inspect(each) !== undefined);
    if (path === undefined) {
      const why =
        "the file is missing or not readable, so its hosts are missing; copy it next to the main file";
      return this.#report.add(place, reference, lost(why));
    }
    if (isAbsolute(reference) && path !== join(reference))
      this.#report.add(place, `${reference} -> ${path}`, changed("read from the copy next to the main file"));
    const found = this.#files.inspect(path);
    const names =
      typeof found === "object" ? found.filter((name) => !isBackupName(name) && accepts(name)) : [""];
    for (const name of names) this.#include(join(path, name), place, read);
  }

  /** Returns the names in a directory that is next to the current file, or none if it does not exist. */
  namesIn(directory: string): readonly string[] {
    const found = this.#files.inspect(this.#candidates(directory)[0] ?? "");
    return typeof found === "object" ? found : [];
  }

  #include(path: string, place: Place, read: (source: Source) => void): void {
    const size = this.#files.inspect(path);
    if (size === undefined) this.#report.add(place, path, lost("the file is not readable"));
    if (typeof size !== "number") return;
    if (this.#open.some((source) => source.path === path))
      throw syntaxError(place, `${path} includes itself`);
    if (this.#open.length > limits.includeDepth)
      throw syntaxError(
        place,
        `the nesting of included files ${exceedsLimit(limits.includeDepth, "levels")}`,
      );
    this.#bytes += Math.max(size, leastBytes);
    if (this.#bytes > limits.inputFileBytes)
      throw syntaxError(
        place,
        `the total size of included files ${exceedsLimit(limits.inputFileBytes, "bytes")}`,
      );
    this.#included.add(path);
    this.#within({ name: path, path, text: this.#files.read(path) }, read);
  }

  #within(source: Source, read: (source: Source) => void): void {
    this.#open.push(source);
    read(source);
    this.#open.pop();
  }

  /** Files that were copied from another server still refer to their old paths, so the copies come first. */
  #candidates(reference: string): string[] {
    const [main = "/", current = main] = [this.#open[0], this.#open.at(-1)].map(
      (each) => each && dirname(each.path),
    );
    if (!isAbsolute(reference)) return [join(current, reference), join(main, reference)];
    const path = join(reference);
    const parts = path
      .split("/")
      .filter((part) => part !== "")
      .slice(-8);
    const copies = parts.map((_, index) => join(main, ...parts.slice(index)));
    const isInPlace = /^\/(?:usr\/local\/)?etc(?:\/|$)/.test(main) || path.startsWith(`${main}/`);
    return isInPlace ? [path, ...copies] : [...copies, path];
  }
}
