import { isUtf8 } from "node:buffer";
import {
  chmodSync,
  closeSync,
  constants,
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  type Stats,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { escapeControls } from "../../../common/escape-controls.ts";
import { AppError, orUndefined } from "../../base/lib/errors.ts";
import { entriesBelow } from "./walk.ts";

/** Links followed before a path is taken for a loop, as Linux does (path_resolution(7)). */
const mostLinks = 40;

/**
 * Where a path leads inside the tree, as a process would see it that has the tree as its root: absolute links start at the
 * tree's root, and `..` stops there. Undefined when nothing is there.
 */
export function resolveInside(root: string, place: string): string | undefined {
  const waiting = place.split("/").filter((part) => part !== "");
  const way: string[] = [];
  let links = 0;
  for (let part = waiting.shift(); part !== undefined; part = waiting.shift()) {
    if (part === "." || part === "") continue;
    if (part === "..") {
      way.pop();
      continue;
    }
    const stat = statOf(path.join(root, ...way, part));
    if (stat === undefined) return undefined;
    if (!stat.isSymbolicLink()) {
      way.push(part);
      continue;
    }
    links += 1;
    if (links > mostLinks) return undefined;
    const target = readlinkSync(path.join(root, ...way, part));
    if (target.startsWith("/")) way.length = 0;
    waiting.unshift(...target.split("/"));
  }
  return path.join(root, ...way);
}

/** The most paths that one note names. */
const mostNamed = 100;

/** Lists names from a tree for a note. */
export function pathsText(places: readonly string[]): string {
  const named = places.slice(0, mostNamed).map((place) => escapeControls(place));
  return named.join(", ") + (places.length > mostNamed ? ` and ${places.length - mostNamed} more` : "");
}

/** Removes files whose names are not UTF-8, because a path in a string cannot name them. Returns a note that lists them, if there are any. */
export function removeInvalidNames(root: string): string[] {
  const removed: string[] = [];
  const directories = ["/"];
  for (const directory of directories) {
    const parent = path.join(root, directory, "/");
    for (const entry of readdirSync(parent, { withFileTypes: true, encoding: "buffer" })) {
      const place = path.join(directory, entry.name.toString());
      if (!isUtf8(entry.name)) {
        removeTreeSync(Buffer.concat([Buffer.from(parent), entry.name]));
        removed.push(place);
      } else if (entry.isDirectory()) directories.push(place);
    }
  }
  return removed.length === 0
    ? []
    : [`left out files whose names are not valid UTF-8: ${pathsText(removed.toSorted())}`];
}

function statOf(place: string): Stats | undefined {
  return orUndefined(() => lstatSync(place));
}

/**
 * Reads and changes a root file system from the head. All paths are absolute in the tree, and no symbolic link leads out of it.
 * No program may be running in the tree meanwhile.
 */
export class Tree {
  readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  has(place: string): boolean {
    return resolveInside(this.root, place) !== undefined;
  }

  /** Returns the path on the head of a regular file, or undefined if there is none. */
  file(place: string): string | undefined {
    const found = resolveInside(this.root, place);
    return found !== undefined && lstatSync(found).isFile() ? found : undefined;
  }

  read(place: string): Buffer | undefined {
    const file = this.file(place);
    return file === undefined ? undefined : readFileSync(file);
  }

  /** Returns the size of a regular file in bytes, or undefined if there is none. */
  size(place: string): number | undefined {
    const file = this.file(place);
    return file === undefined ? undefined : lstatSync(file).size;
  }

  /** Returns at most `length` bytes from the start of a file, and none if it is missing. */
  readStart(place: string, length: number): Buffer {
    const file = this.file(place);
    if (file === undefined) return Buffer.alloc(0);
    const bytes = Buffer.alloc(length);
    const descriptor = openSync(file, "r");
    try {
      return bytes.subarray(0, readSync(descriptor, bytes));
    } finally {
      closeSync(descriptor);
    }
  }

  /** Returns a file as Latin-1, which `write` turns back into the same bytes. A missing file is empty. */
  text(place: string): string {
    return this.read(place)?.toString("latin1") ?? "";
  }

  /** Returns the sorted names in a directory, and none if it is missing. */
  list(place: string): string[] {
    const found = this.#directory(place);
    return found === undefined ? [] : readdirSync(found).sort();
  }

  /** Returns the path of everything below a directory that is not a directory itself. */
  filesBelow(place: string): string[] {
    const found = this.#directory(place);
    if (found === undefined) return [];
    return entriesBelow(found).flatMap(({ name, directory }) => (directory ? [] : path.join(place, name)));
  }

  /** Returns the target of a symbolic link, or undefined for anything else. */
  linkTarget(place: string): string | undefined {
    const entry = this.#entry(place);
    return entry !== undefined && statOf(entry)?.isSymbolicLink() === true ? readlinkSync(entry) : undefined;
  }

  /** Replaces whatever is at `place` with a file. An equal file keeps its time, so that versions can share it. */
  write(place: string, content: string | Uint8Array, mode = 0o644): void {
    const bytes = typeof content === "string" ? Buffer.from(content, "latin1") : content;
    const former = statOf(this.#entry(place) ?? "");
    const isAlike = former?.mode === (constants.S_IFREG | mode) && former.size === bytes.length;
    if (isAlike && former.uid === process.geteuid?.() && this.read(place)?.equals(bytes) === true) return;
    const file = this.#vacate(place);
    writeFileSync(file, bytes);
    chmodSync(file, mode);
  }

  /** Changes the text of a file and keeps its owner and mode. Does nothing if the file is missing. */
  edit(place: string, change: (text: string) => string): void {
    const file = this.file(place);
    if (file === undefined) return;
    const before = readFileSync(file, "latin1");
    const after = change(before);
    if (after !== before) writeFileSync(file, after, "latin1");
  }

  /** Does nothing if the file is missing. */
  setMode(place: string, mode: number): void {
    const file = this.file(place);
    if (file !== undefined) chmodSync(file, mode);
  }

  /** Replaces whatever is at `place` with a copy of a file on the head. */
  copy(source: string, place: string, mode: number): void {
    const file = this.#vacate(place);
    copyFileSync(source, file, constants.COPYFILE_FICLONE);
    chmodSync(file, mode);
  }

  link(place: string, target: string): void {
    symlinkSync(target, this.#vacate(place));
  }

  /** Removes a file, a symbolic link, or a directory with its contents. */
  remove(place: string): void {
    const entry = this.#entry(place);
    if (entry !== undefined) removeTreeSync(entry);
  }

  /** Creates a directory and its parents, and returns its path on the head. Existing directories keep their modes. */
  makeDirectory(place: string, mode = 0o755): string {
    const found = this.#directory(place);
    if (found !== undefined) return found;
    if (this.has(place)) throw new AppError("invalid", `${place} in the image is not a directory`);
    const directory = this.#vacate(place);
    mkdirSync(directory);
    chmodSync(directory, mode);
    return directory;
  }

  #directory(place: string): string | undefined {
    const found = resolveInside(this.root, place);
    return found !== undefined && lstatSync(found).isDirectory() ? found : undefined;
  }

  /** Resolves all parts of a path except the last. */
  #entry(place: string): string | undefined {
    const name = path.basename(place);
    const parent = this.#directory(path.dirname(place));
    return parent === undefined || ["", ".", ".."].includes(name) ? undefined : path.join(parent, name);
  }

  #vacate(place: string): string {
    if (!existsSync(this.root)) throw new AppError("internal", `${this.root} does not exist`);
    this.makeDirectory(path.dirname(place));
    const entry = this.#entry(place);
    if (entry === undefined) throw new AppError("invalid", `${place} is not a valid path in the image`);
    removeTreeSync(entry);
    return entry;
  }
}
