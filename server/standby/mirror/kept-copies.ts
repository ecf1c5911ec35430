import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readlinkSync,
  renameSync,
  symlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import pLimit from "p-limit";
import { removeTree } from "../../../common/remove-tree.ts";
import { sum } from "../../../common/sum.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { execa } from "../../base/os/execa.ts";
import { freeBytes, listOrEmpty, replaceWith } from "../../base/os/files.ts";

export type Retention = { days: number; bytes: number };

const dayMs = 86_400_000;

const batchName = /^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z-\w{6}$/;

/** Holds what the mirror has deleted or replaced. The changes of one comparison share a private directory, which is named after the time. */
export class KeptCopies {
  readonly #directory: () => string;
  readonly #retention: Retention;
  readonly #log: Log;
  readonly #oneAtATime = pLimit(1);
  readonly #sizes = new Map<string, number>();
  readonly #unremovable = new Set<string>();
  /** The last copy of each file. A change that fails is retried, and repeated copies would displace all others. */
  readonly #lastCopies = new Map<string, { stamp: string; copy: string }>();
  #batch: string | undefined;
  #isBatchUsed = false;

  constructor(directory: () => string, retention: Retention, log: Log) {
    this.#directory = directory;
    this.#retention = retention;
    this.#log = log;
  }

  /** Copies a file with its mode, or a link, if there is one at `path`. */
  copy(path: string, name: string): void {
    const status = lstatSync(path, { throwIfNoEntry: false });
    if (status === undefined) return;
    if (!status.isFile() && !status.isSymbolicLink()) throw new Error(`${path} is not a regular file`);
    const stamp = `${status.ino} ${status.ctimeMs} ${status.size}`;
    const last = this.#lastCopies.get(path);
    if (last?.stamp === stamp && existsSync(dirname(last.copy))) return;
    const copy = this.#placeFor(name);
    if (status.isFile()) replaceWith(copy, (draft) => cpSync(path, draft, { preserveTimestamps: true }));
    else symlinkSync(readlinkSync(path), copy);
    this.#lastCopies.set(path, { stamp, copy });
    this.#isBatchUsed = true;
    this.#log.info({ path, copy }, "kept a copy of a file that the active head has changed or deleted");
  }

  /** Moves a file, a link or a directory, which must be on the same file system. */
  move(path: string, name: string): void {
    const copy = this.#placeFor(name);
    renameSync(path, copy);
    this.#isBatchUsed = true;
    this.#log.info({ path, copy }, "kept what the active head has replaced or deleted");
  }

  /** Removes the expired copies, and then the oldest until the rest is within the limit and the disk has `neededBytes` free. */
  prune(neededBytes = 0, nowMs = Date.now()): Promise<void> {
    return this.#oneAtATime(async () => {
      if (this.#isBatchUsed) [this.#batch, this.#isBatchUsed] = [undefined, false];
      const directory = this.#directory();
      const names = listOrEmpty(directory)
        .filter(
          (name) =>
            batchName.test(name) && !this.#unremovable.has(name) && join(directory, name) !== this.#batch,
        )
        .toSorted();
      for (const name of names)
        if (!this.#sizes.has(name)) this.#sizes.set(name, await sizeOf(join(directory, name)));
      let total = sum(names.map((name) => this.#sizes.get(name) ?? 0));
      // Nothing is removed for a request that would not fit anyway.
      const wantedBytes = (freeBytes(directory) ?? 0) + total >= neededBytes ? neededBytes : 0;
      for (const name of names) {
        const ageMs = nowMs - Date.parse(name.replace(batchName, "$1T$2:$3:$4Z"));
        // The copies never take more space than they leave free, so they cannot fill the disk.
        const hasSpace = (freeBytes(directory) ?? Infinity) >= Math.max(wantedBytes, total);
        if (ageMs <= this.#retention.days * dayMs && total <= this.#retention.bytes && hasSpace) return;
        total -= this.#sizes.get(name) ?? 0;
        this.#sizes.delete(name);
        await removeTree(join(directory, name)).catch((error: unknown) => {
          this.#unremovable.add(name);
          this.#log.warn({ reason: messageOf(error) }, "cannot remove an old copy");
        });
      }
    });
  }

  #placeFor(name: string): string {
    if (
      this.#batch === undefined ||
      lstatSync(join(this.#batch, name), { throwIfNoEntry: false }) !== undefined
    ) {
      const time = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
      mkdirSync(this.#directory(), { recursive: true, mode: 0o700 });
      this.#batch = mkdtempSync(join(this.#directory(), `${time}Z-`));
    }
    const place = join(this.#batch, name);
    mkdirSync(dirname(place), { recursive: true, mode: 0o700 });
    return place;
  }
}

async function sizeOf(directory: string): Promise<number> {
  const { stdout } = await execa("du", ["-sxk", directory], { reject: false, stdin: "ignore" });
  return (Number.parseInt(stdout, 10) || 0) * 1024;
}
