import { rmSync } from "node:fs";
import { rename, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { type Log, silentLog } from "../../../base/lib/log.ts";
import type { Lease } from "../../model/node.ts";
import { flush } from "../../../base/os/files.ts";
import { AppendFile } from "./append-file.ts";
import { writeFailure } from "../database-errors.ts";
import { leaseFile, probeFile } from "../state-files.ts";
import type { Flush } from "../disk-sync.ts";
import { leaseFileHeader, lineOf, readLeases } from "./lease-lines.ts";

/** Number of leases written per event-loop iteration. Writing them takes less than 0.1 ms. */
const leasesOfTurn = 50;

/** Maximum share of the free disk space to preallocate. Other programs also need space. */
const freeShare = 1 / 16;

export type LeaseLogOptions = {
  /** Bytes to preallocate for new leases after the file is compacted. The minimum is twice the compacted size. Default: 8 MiB. */
  roomBytes?: number;
  flushFile?: Flush;
};

/** While the lease file is compacted, the new file is flushed to disk after this many bytes. */
const unsyncedMost = 1 << 20;

/**
 * An append-only lease file. Each grant, renewal or release adds a line, and the last line for an address wins. Before the
 * preallocated space is full, the log is compacted in the background into a new file with one line per address.
 * Only the process that has the database open may write it.
 */
export class LeaseLog {
  readonly #file: string;
  readonly #log: Log;
  readonly #roomBytes: number;
  readonly #flushFile: Flush | undefined;
  #current: AppendFile | undefined;
  #next: Rewriting | undefined;
  /** The file size at which a compaction starts. */
  #mostBytes = 0;
  /** Set if the file was deleted or truncated by another program. */
  #isLost = false;
  #problem: AppError | undefined;

  constructor(stateDirectory: string, log: Log, { roomBytes = 8 << 20, flushFile }: LeaseLogOptions = {}) {
    this.#file = leaseFile(stateDirectory);
    this.#log = log;
    this.#roomBytes = roomBytes;
    this.#flushFile = flushFile;
  }

  /** @throws AppError("environment") if the file is not a lease file or cannot be read */
  async loadLeases(): Promise<Lease[]> {
    const { leases, damaged } = await readLeases(this.#file).catch((error: unknown) => {
      if (error instanceof AppError) throw error;
      throw new AppError("environment", `cannot read ${this.#file}: ${messageOf(error)}`, {
        hint: "check the disk and the permissions of the file",
        cause: error,
      });
    });
    if (damaged > 0) {
      const fields = { file: this.#file, lines: damaged };
      this.#log.warn(fields, "skipped corrupt lines in the lease file");
    }
    return leases;
  }

  /**
   * Saves `leases` and resolves when they are on disk. Calls must not overlap. `all` must contain every current lease, because a background
   * compaction may read it at any time until `close` is called.
   * @throws the file system's error, in which case none of the leases counts as saved
   */
  async saveLeases(leases: readonly Lease[], all: Iterable<Lease>): Promise<void> {
    try {
      if (this.#isLost) await this.close();
      this.#isLost = false;
      await this.#save(leases, all);
      this.#problem = undefined;
    } catch (error) {
      this.#problem = writeFailure(`the DHCP leases to ${this.#file}`, dirname(this.#file), error);
      throw error;
    }
  }

  /** Returns why the latest leases could not be saved. */
  problem(): AppError | undefined {
    return this.#problem;
  }

  /** Checks that the lease file still exists. If it does not, the next save writes a new file with all leases. */
  checkFile(): void {
    if (this.#current === undefined || this.#isLost) return;
    const stat = probeFile(this.#file);
    this.#isLost = stat === "missing" || (stat !== undefined && stat.size < leaseFileHeader.length);
    if (this.#isLost)
      this.#log.warn({ file: this.#file }, "the lease file was deleted or emptied; it will be written again");
  }

  async #save(leases: readonly Lease[], all: Iterable<Lease>): Promise<void> {
    const lines = Buffer.from(leases.map(lineOf).join(""));
    if (this.#current === undefined || this.#current.length >= this.#mostBytes) {
      this.#next ??= this.#startCompaction(all);
    }
    const next = this.#next;
    if (this.#current === undefined) await next?.ended;
    if (next?.state === "whole" && next.add(lines)) return await this.#replaceBy(next);
    if (next?.state === "failed") {
      this.#next = undefined;
      this.#postpone(next.error);
      await next.discard();
    }
    const current = this.#current;
    if (current === undefined) throw next?.error;
    try {
      current.add(lines);
    } catch (error) {
      this.#mostBytes = 0; // Compact on the next save: dropping obsolete lines may free enough space.
      throw error;
    }
    await this.#closeOnFailure(current.sync());
    next?.add(lines);
  }

  async close(): Promise<void> {
    const next = this.#next;
    this.#next = undefined;
    await next?.discard();
    await this.#current?.close();
    this.#current = undefined;
  }

  /**
   * Waits for a flush, and closes the lease file if the flush fails. Closing makes the next save write a new file.
   * That is needed because the old file may contain leases that were reported as not saved.
   */
  async #closeOnFailure(kept: Promise<void>): Promise<void> {
    try {
      await kept;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  #startCompaction(all: Iterable<Lease>): Rewriting | undefined {
    try {
      return new Rewriting(new AppendFile(`${this.#file}.new`, this.#flushFile), all, this.#roomFor);
    } catch (error) {
      if (this.#current === undefined) throw error;
      this.#postpone(error);
      return undefined;
    }
  }

  readonly #roomFor = (length: number): number => Math.max(this.#roomBytes, 2 * length);

  async #replaceBy(next: Rewriting): Promise<void> {
    this.#next = undefined;
    try {
      await next.file.sync();
      await rename(next.file.path, this.#file);
    } catch (error) {
      await next.discard();
      throw error;
    }
    const former = this.#current;
    this.#current = next.file;
    this.#mostBytes = next.file.length + 0.75 * this.#roomFor(next.file.length);
    await former?.close();
    // Until the directory is flushed, a power failure can undo the rename.
    await this.#closeOnFailure(flush(dirname(this.#file)));
  }

  /** Delays the next compaction after a failed one. The old file stays in use. */
  #postpone(error: unknown): void {
    if (this.#current !== undefined) this.#mostBytes = this.#current.length + this.#roomBytes / 8;
    this.#log.warn({ error: messageOf(error) }, "could not compact the lease file");
  }
}

/**
 * Moves the leases that an older release stored in the database to the lease file. If that file already exists, for example after a
 * restore, the two sets are merged: for each address, the lease that expires last wins.
 */
export async function keepFormerLeases(stateDirectory: string, leases: readonly Lease[]): Promise<void> {
  if (leases.length === 0) return;
  const log = new LeaseLog(stateDirectory, silentLog);
  const latest = new Map((await log.loadLeases()).map((lease) => [lease.ip, lease]));
  for (const lease of leases) {
    if (lease.expiresAtMs >= (latest.get(lease.ip)?.expiresAtMs ?? 0)) latest.set(lease.ip, lease);
  }
  await log.saveLeases([], latest.values());
  await log.close();
}

/** A compaction in progress: it writes a new lease file that has only one line per address. */
class Rewriting {
  readonly file: AppendFile;
  state: "writing" | "whole" | "failed" = "writing";
  error: unknown;
  #syncedSize = 0;
  /** Resolves when the new file is complete or the compaction has failed. */
  readonly ended: Promise<void>;

  /** `file` must be empty. `roomFor` returns the number of bytes to preallocate for a given content length. */
  constructor(file: AppendFile, all: Iterable<Lease>, roomFor: (length: number) => number) {
    this.file = file;
    this.ended = this.#write(all, roomFor).catch((error: unknown) => this.#fail(error));
  }

  /** Appends lease changes made since the compaction started. Returns true on success. */
  add(lines: Uint8Array): boolean {
    if (this.state === "failed") return false;
    try {
      this.file.add(lines);
      return true;
    } catch (error) {
      this.#fail(error);
      return false;
    }
  }

  /** Cancels the compaction and deletes its file. */
  async discard(): Promise<void> {
    this.#fail(new Error("the compaction was cancelled"));
    await this.ended;
    await this.file.close();
    rmSync(this.file.path, { force: true });
  }

  async #write(all: Iterable<Lease>, roomFor: (length: number) => number): Promise<void> {
    const { file } = this;
    file.add(Buffer.from(leaseFileHeader));
    let lines: string[] = [];
    for (const lease of all) {
      lines.push(lineOf(lease));
      if (lines.length < leasesOfTurn) continue;
      file.add(Buffer.from(lines.join("")));
      lines = [];
      await this.#pause();
    }
    file.add(Buffer.from(lines.join("")));
    const { bavail, bsize } = await statfs(file.path);
    const room = Math.min(roomFor(file.length), bavail * bsize * freeShare);
    while (file.room < room) {
      file.addRoom();
      await this.#pause();
    }
    await file.sync();
    if (this.state === "writing") this.state = "whole";
  }

  /** Yields to the event loop, and flushes regularly to keep each flush small. @throws if the compaction failed or was cancelled */
  async #pause(): Promise<void> {
    const size = this.file.length + this.file.room;
    if (size - this.#syncedSize >= unsyncedMost) {
      this.#syncedSize = size;
      await this.file.sync();
    } else await nextTurn();
    if (this.state === "failed") throw this.error;
  }

  #fail(error: unknown): void {
    if (this.state === "failed") return;
    this.state = "failed";
    this.error = error;
  }
}
