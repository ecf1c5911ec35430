import { closeSync, fdatasync, fdatasyncSync, openSync } from "node:fs";
import { availableParallelism } from "node:os";
import { promisify } from "node:util";
import { AppError, messageOf } from "../../base/lib/errors.ts";

/** Functions that flush a file to disk: `waiting` blocks, `beside` runs in the background. Both throw on a disk error. */
export type ForceToDisk = { waiting: (fd: number) => void; beside: (fd: number) => Promise<void> };

export type DiskSyncOptions = {
  /** Default: the number of CPU cores available to this process. */
  cores?: number;
  force?: ForceToDisk;
  /** Returns a monotonic time in milliseconds. */
  now?: () => number;
};

const forceData: ForceToDisk = { waiting: fdatasyncSync, beside: promisify(fdatasync) };

/**
 * A flush to disk that takes longer than this counts as slow. A fast disk needs about half of this time.
 * After a slow flush, flushes run in the background, because blocking for even 1 ms per commit delays most responses.
 */
const slowMs = 0.6;

/** After this many fast flushes in a row, a single-core head flushes on the main thread instead of in the background. */
const quickInRow = 32;

/**
 * Flushes one file to disk. Concurrent calls share one flush. A flush normally runs in a background thread, so that the head can handle
 * packets meanwhile. With a single core and a fast disk it blocks instead, because switching threads would cost more than it saves.
 */
export class DiskSync {
  readonly #fd: number;
  readonly #cores: number;
  readonly #force: ForceToDisk;
  readonly #now: () => number;
  #quick = 0;
  #syncing: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  #broken: AppError | undefined;

  constructor(
    file: string,
    {
      cores = availableParallelism(),
      force = forceData,
      now = () => performance.now(),
    }: DiskSyncOptions = {},
  ) {
    this.#fd = openSync(file, "r");
    this.#cores = cores;
    this.#force = force;
    this.#now = now;
  }

  /** @throws AppError("unavailable") once a flush has failed, because later writes are not guaranteed to be durable */
  check(): void {
    if (this.#broken !== undefined) throw this.#broken;
  }

  /** The error that `check` throws, if any. */
  failure(): AppError | undefined {
    return this.#broken;
  }

  /** Resolves when all data written so far is on disk. @throws AppError("unavailable") */
  async sync(): Promise<void> {
    if (this.#cores === 1 && this.#quick >= quickInRow) return this.#waitForDisk();
    // A running flush may have missed the latest write, so wait for the next one.
    this.#next ??= this.#syncAfter(this.#syncing);
    return await this.#next;
  }

  /** Waits for pending flushes and closes the file. Do not call `sync` afterwards. */
  async close(): Promise<void> {
    await Promise.allSettled([this.#syncing, this.#next]);
    closeSync(this.#fd);
  }

  #waitForDisk(): void {
    this.check();
    const began = this.#now();
    try {
      this.#force.waiting(this.#fd);
    } catch (error) {
      throw this.#fail(error);
    }
    this.#took(this.#now() - began);
  }

  async #syncAfter(earlier: Promise<void> | undefined): Promise<void> {
    await earlier?.catch(() => undefined);
    this.#syncing = this.#next;
    this.#next = undefined;
    this.check();
    const began = this.#now();
    try {
      await this.#force.beside(this.#fd);
    } catch (error) {
      throw this.#fail(error);
    }
    this.#took(this.#now() - began);
  }

  #took(ms: number): void {
    this.#quick = ms > slowMs ? 0 : this.#quick + 1;
  }

  /** Makes all later flushes fail too, because data may be lost and Linux reports a write error only once (fsync(2), since Linux 4.13). */
  #fail(error: unknown): AppError {
    this.#broken = new AppError("unavailable", `cannot flush the database to disk: ${messageOf(error)}`, {
      hint: "fix the disk problem, then restart the head",
      cause: error,
    });
    return this.#broken;
  }
}
