// The only code that removes directory trees; docs/design/ownership.md gives the reasons. Every call names one entry of a
// directory that is already open, so a link that is swapped in meanwhile cannot redirect it.
import fs, { type BigIntStats } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { getSystemErrorMessage, promisify } from "node:util";
import { errnoOf, messageOf } from "./errors.ts";

export type RemovalOptions = {
  /** A directory above the tree. No link is followed and no mount is entered between the two. The default is the tree's parent. */
  within?: string;
  /** Limits the removal to a tree of this user, and to this user's directories in it. */
  owner?: number;
};

export type LeftPath = { path: string; reason: string };

/** Reports that a part of a tree is still there. Everything else has been removed. */
export class TreeRemovalError extends Error {
  readonly left: readonly LeftPath[];

  constructor(tree: string, left: readonly LeftPath[]) {
    const named = left.slice(0, 5).map(({ path, reason }) => `${path} (${reason})`);
    const more = left.length > named.length ? ` and ${left.length - named.length} more` : "";
    super(`cannot remove all of ${tree}: kept ${named.join(", ")}${more}`);
    this.left = left;
  }
}

/**
 * Removes a file, a link, or a directory with its contents. It never enters a mount or follows a link. A missing path is not an error.
 * @throws TreeRemovalError if anything is left
 */
export async function removeTree(path: string | Buffer, options: RemovalOptions = {}): Promise<void> {
  const steps = removal(backgroundCalls, path, options);
  for (let step = steps.next(); step.done !== true;) {
    step = await Promise.resolve(step.value).then(
      (value) => steps.next(value),
      (error: unknown) => steps.throw(error),
    );
  }
}

/** Does the same as `removeTree`, but blocks. A running head or agent may use it only for a few local files. */
export function removeTreeSync(path: string | Buffer, options: RemovalOptions = {}): void {
  const steps = removal(blockingCalls, path, options);
  for (let step = steps.next(); step.done !== true;) step = steps.next(step.value);
}

/** Creates a directory with a unique name, for a `using` declaration. */
export function scratchDirectory(prefix: string): { path: string } & Disposable & AsyncDisposable {
  const path = fs.mkdtempSync(prefix);
  return {
    path,
    [Symbol.dispose]: () => removeTreeSync(path),
    [Symbol.asyncDispose]: () => removeTree(path),
  };
}

type Result<T> = T | Promise<T>;

type Calls = {
  open: (path: Buffer, flags: number) => Result<number>;
  lstat: (path: Buffer) => Result<BigIntStats>;
  fstat: (descriptor: number) => Result<BigIntStats>;
  chmod: (path: Buffer, mode: number) => Result<void>;
  list: (path: Buffer) => Result<string[]>;
  rmdir: (path: Buffer) => Result<void>;
  /** Returns the error or undefined for each path. */
  unlink: (paths: Buffer[]) => Result<unknown[]>;
};

const blockingCalls: Calls = {
  open: (path, flags) => fs.openSync(path, flags),
  lstat: (path) => fs.lstatSync(path, { bigint: true }),
  fstat: (descriptor) => fs.fstatSync(descriptor, { bigint: true }),
  chmod: (path, mode) => fs.chmodSync(path, mode),
  list: (path) => fs.readdirSync(path, "latin1"),
  rmdir: (path) => fs.rmdirSync(path),
  unlink: (paths) =>
    paths.map((path) => {
      try {
        fs.unlinkSync(path);
        return undefined;
      } catch (error) {
        return error;
      }
    }),
};

const backgroundCalls: Calls = {
  open: (path, flags) => promisify(fs.open)(path, flags),
  lstat: (path) => fs.promises.lstat(path, { bigint: true }),
  fstat: (descriptor) => fs.promises.stat(entryOf(descriptor), { bigint: true }),
  chmod: (path, mode) => fs.promises.chmod(path, mode),
  list: (path) => fs.promises.readdir(path, "latin1"),
  rmdir: (path) => fs.promises.rmdir(path),
  unlink: (paths) =>
    Promise.all(paths.map((path) => fs.promises.unlink(path).catch((error: unknown) => error))),
};

/** The walk yields the result of each call, so that the same code serves blocking and background calls. */
type Steps<T = void> = Generator<unknown, T, unknown>;

function* resultOf<T>(result: Result<T>): Steps<T> {
  return (yield result) as T;
}

/** These are O_PATH, which Node does not define and which needs no read permission, and O_DIRECTORY. */
const directoryFlags = 0o1000_0000 | fs.constants.O_DIRECTORY;

/** Larger batches would delay the other users of Node's thread pool. */
const filesAtOnce = 16;

const mountReason = "a mount point";

/** Names are held as Latin-1, which preserves bytes that are not UTF-8. */
const toName = (path: string | Buffer): string => Buffer.from(path).toString("latin1");
const toBytes = (name: string): Buffer => Buffer.from(name, "latin1");
const entryOf = (descriptor: number, name = ""): Buffer => toBytes(`/proc/self/fd/${descriptor}/${name}`);

/** The device number would not reveal a bind mount of the same file system. */
function mountOf(descriptor: number): string {
  const file = `/proc/self/fdinfo/${descriptor}`;
  const id = fs.existsSync(file) ? /^mnt_id:\s*(\d+)/m.exec(fs.readFileSync(file, "latin1"))?.[1] : undefined;
  if (id === undefined) throw new Error("mounts cannot be detected without /proc");
  return id;
}

function reasonOf(error: unknown): string {
  if (errnoOf(error) === "EBUSY") return `${mountReason}, or in use`;
  const { errno } = error as NodeJS.ErrnoException;
  return errno === undefined ? messageOf(error) : getSystemErrorMessage(errno);
}

function* removal(calls: Calls, tree: string | Buffer, { within, owner }: RemovalOptions): Steps {
  const path = toName(tree);
  const start = within === undefined ? dirname(path) : toName(within);
  const parents = relative(start, dirname(path)).split("/").filter(Boolean);
  if (["", ".", ".."].includes(basename(path)) || parents.includes(".."))
    throw new Error(`invalid path for a removal: "${tree.toString()}"`);
  const walk = new Walk(calls, start, owner);
  try {
    yield* walk.remove(parents, basename(path));
  } catch (error) {
    if (errnoOf(error) !== "ENOENT") walk.left.push({ path: tree.toString(), reason: reasonOf(error) });
  }
  if (walk.left.length > 0) throw new TreeRemovalError(tree.toString(), walk.left);
}

/** A directory that the walk has entered. `pending` holds the subdirectories that it has yet to remove. */
type Level = { name: string; stats: BigIntStats; pending: string[]; leftBefore: number };

/** The walk keeps only the current directory open and does not recurse, so the depth of a tree has no limit. */
class Walk {
  readonly left: LeftPath[] = [];
  readonly #calls: Calls;
  readonly #start: string;
  readonly #owner: number | undefined;
  readonly #parents: Level[] = [];
  #level!: Level;
  #descriptor = -1;
  #mount = "";

  constructor(calls: Calls, start: string, owner: number | undefined) {
    this.#calls = calls;
    this.#start = start;
    this.#owner = owner;
  }

  *remove(parents: readonly string[], name: string): Steps {
    this.#descriptor = yield* resultOf(this.#calls.open(toBytes(this.#start), directoryFlags));
    try {
      this.#mount = mountOf(this.#descriptor);
      const stats = yield* resultOf(this.#calls.fstat(this.#descriptor));
      this.#level = { name: this.#start, stats, pending: [], leftBefore: 0 };
      for (const parent of parents) yield* this.#enter(parent);
      this.#checkOwner(yield* resultOf(this.#calls.lstat(entryOf(this.#descriptor, name))));
      yield* this.#unlink([name]);
      while (this.#level.pending.length > 0 || this.#parents.length > parents.length) {
        const next = this.#level.pending.pop();
        yield* next === undefined ? this.#leave() : this.#empty(next);
      }
    } finally {
      fs.closeSync(this.#descriptor);
    }
  }

  /** Enters a subdirectory and removes its files. */
  *#empty(name: string): Steps {
    try {
      yield* this.#enter(name, (stats) => this.#checkOwner(stats));
    } catch (error) {
      this.#keep(name, error);
      return;
    }
    try {
      const { mode, uid } = this.#level.stats;
      if ((mode & 0o700n) !== 0o700n && Number(uid) === process.geteuid?.())
        yield this.#calls.chmod(entryOf(this.#descriptor), Number(mode & 0o7777n) | 0o700);
      yield* this.#unlink(yield* resultOf(this.#calls.list(entryOf(this.#descriptor))));
    } catch (error) {
      this.#keep("", error);
    }
  }

  *#unlink(names: string[]): Steps {
    while (names.length > 0) {
      const batch = names.splice(-filesAtOnce);
      const errors = yield* resultOf(
        this.#calls.unlink(batch.map((name) => entryOf(this.#descriptor, name))),
      );
      for (const [index, name] of batch.entries()) {
        if (errnoOf(errors[index]) === "EISDIR") this.#level.pending.push(name);
        else if (errors[index] !== undefined) this.#keep(name, errors[index]);
      }
    }
  }

  *#enter(name: string, check?: (stats: BigIntStats) => void): Steps {
    const stats = yield* this.#moveTo(name, check);
    this.#parents.push(this.#level);
    this.#level = { name, stats, pending: [], leftBefore: this.left.length };
  }

  /** Returns to the parent, and removes the current directory unless something was kept in it. */
  *#leave(): Steps {
    const { name, leftBefore } = this.#level;
    this.#level = this.#parents.pop() ?? this.#level;
    yield* this.#moveTo("..", ({ dev, ino }) => {
      if (dev !== this.#level.stats.dev || ino !== this.#level.stats.ino)
        throw new Error("a directory was moved during the removal");
    });
    try {
      if (this.left.length === leftBefore) yield this.#calls.rmdir(entryOf(this.#descriptor, name));
    } catch (error) {
      this.#keep(name, error);
    }
  }

  *#moveTo(name: string, check?: (stats: BigIntStats) => void): Steps<BigIntStats> {
    const flags = directoryFlags | fs.constants.O_NOFOLLOW;
    let other = yield* resultOf(this.#calls.open(entryOf(this.#descriptor, name), flags));
    try {
      if (mountOf(other) !== this.#mount) throw new Error(mountReason);
      const stats = yield* resultOf(this.#calls.fstat(other));
      check?.(stats);
      [this.#descriptor, other] = [other, this.#descriptor];
      return stats;
    } finally {
      fs.closeSync(other);
    }
  }

  #checkOwner({ uid }: BigIntStats): void {
    if (this.#owner !== undefined && Number(uid) !== this.#owner) throw new Error("owned by another user");
  }

  #keep(name: string, error: unknown): void {
    if (errnoOf(error) === "ENOENT") return;
    const directory = [...this.#parents, this.#level].map((level) => level.name).join("/");
    this.left.push({ path: toBytes(join(directory, name)).toString(), reason: reasonOf(error) });
  }
}
