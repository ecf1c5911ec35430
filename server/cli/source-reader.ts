import { isUtf8 } from "node:buffer";
import { lstatSync, readdirSync, readFileSync, readlinkSync, realpathSync } from "node:fs";
import { isAbsolute, join, relative, resolve } from "node:path";
import { errnoOf } from "../base/lib/errors.ts";
import { exceedsLimit } from "../base/lib/limits.ts";
import { sourceLimitError } from "../state/inventory/file/file-references.ts";
import { maxContentLength } from "../state/model/settings/file-content.ts";
import type { SourceFile } from "../state/model/source-file.ts";
import type { CheckoutAccess, LocalFile } from "../state/site-files/checkout-access.ts";
import { withoutLeftovers } from "../state/site-files/leftover-files.ts";

const reasons: Readonly<Record<string, string>> = {
  ENOENT: "no such file or directory",
  ENOTDIR: "a part of the path is not a directory",
  EACCES: "permission denied",
  ELOOP: "too many levels of symbolic links",
};

/**
 * Reads the files that the `from` fields of a cluster file name. It never leaves the cluster file's directory, because root may apply
 * a checkout that other people have written.
 */
export class SourceReader {
  /** True after a limit on all files has been exceeded. */
  isFull = false;
  readonly #directory: string | undefined;
  readonly #known = new Set<string>();
  readonly #files: { source: SourceFile; local?: LocalFile }[] = [];
  #bytes = 0;

  /** `directory` is the real path of the directory of the cluster file. It is undefined if that comes from a pipe. */
  constructor(directory: string | undefined) {
    this.#directory = directory;
  }

  /** Returns the files with what their permissions show. `access` must have the site's other files, and gets these too. */
  files(access: CheckoutAccess): SourceFile[] {
    for (const { local } of this.#files) if (local !== undefined) access.add(local);
    return this.#files.map(({ source, local }) => ({
      ...source,
      ...(local && access.isStricter(local) && { private: true }),
      ...(local && access.isOwnerOnly(local) && { ownerOnly: true }),
    }));
  }

  /** Reads a file or a whole directory, unless that has been done. @throws Error with a message for the user */
  add(from: string): void {
    if (this.#known.has(from)) return;
    const directory = this.#directory;
    if (directory === undefined)
      throw new Error("a cluster file from standard input or a pipe has no directory; give its path instead");
    if (from === "" || isAbsolute(from) || from.includes("\0"))
      throw new Error("expected a path relative to the cluster file");
    const place = reading(from, () => realpathSync(resolve(directory, from)));
    if (/^\.\.(?:\/|$)/.test(relative(directory, place)))
      throw new Error(`${from} leads out of the directory of the cluster file`);
    const before = this.#files.length;
    this.#visit(from, place, "");
    if (this.#files.length === before) throw new Error(`the directory ${from} has no files`);
    this.#known.add(from);
  }

  #visit(from: string, top: string, path: string): void {
    const [place, name] = [join(top, path), join(from, path)];
    const stats = reading(name, () => lstatSync(place));
    if (stats.isDirectory()) {
      const names = reading(name, () => readdirSync(place, "buffer")).map((bytes) =>
        decodeFileName(bytes, name),
      );
      for (const inside of withoutLeftovers(names).sort()) this.#visit(from, top, join(path, inside));
    } else if (stats.isSymbolicLink()) {
      this.#count(0);
      const target = reading(name, () => readlinkSync(place, "buffer"));
      this.#files.push({ source: { from, path, link: decodeFileName(target, name) } });
    } else if (stats.isFile()) {
      if (stats.size > maxContentLength)
        throw new Error(`${name} ${exceedsLimit(maxContentLength, "bytes")}`);
      this.#count(stats.size);
      const base64 = reading(name, () => readFileSync(place, "base64"));
      this.#files.push({
        source: { from, path, base64, ...((stats.mode & 0o100) !== 0 && { executable: true }) },
        local: { place, mode: stats.mode },
      });
    } else throw new Error(`${name} is not a regular file, a directory or a symbolic link`);
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    const error = sourceLimitError(this.#files.length + 1, this.#bytes);
    this.isFull = error !== undefined;
    if (error !== undefined) throw new Error(error);
  }
}

function decodeFileName(bytes: Buffer, name: string): string {
  if (!isUtf8(bytes)) throw new Error(`${name} has a name that is not UTF-8: ${bytes.toString()}`);
  return bytes.toString();
}

function reading<Result>(name: string, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    const code = errnoOf(error);
    if (code === undefined) throw error;
    throw new Error(`cannot read ${name}: ${reasons[code] ?? code}`, { cause: error });
  }
}
