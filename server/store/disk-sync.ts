import { closeSync, fdatasync, fdatasyncSync, openSync } from "node:fs";
import { availableParallelism } from "node:os";
import { promisify } from "node:util";
import { AppError, messageOf } from "../lib/errors.ts";

/** How a file's data is forced to its disk: while the caller waits, or beside it. Both throw what the disk says. */
export type ForceToDisk = { waiting: (fd: number) => void; beside: (fd: number) => Promise<void> };

export type DiskSyncOptions = {
  /** Default: as many as this process may run on. */
  cores?: number;
  force?: ForceToDisk;
  /** Milliseconds, from any moment on. */
  now?: () => number;
};

const forceData: ForceToDisk = { waiting: fdatasyncSync, beside: promisify(fdatasync) };

/**
 * A disk that takes longer is no longer waited for: others have to be answered meanwhile. Twice what a quick one takes: a
 * millisecond at every commit, as when other programs use the disk too, is enough to make most answers late.
 */
const slowMs = 0.6;

/** So many in a row must have been quick before a disk is waited for. */
const quickInRow = 32;

/**
 * Forces what was written to one file to the disk: once for all that asked since the last time began, off the event loop,
 * so that packets are answered while the disk works. On a single core, where the thread that waits for the disk takes
 * the core from the one that answers, and one must wait for the other after each time, a quick disk is waited for instead.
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

  /** @throws AppError("unavailable") once the disk has failed: nothing that is written then is known to be kept. */
  check(): void {
    if (this.#broken !== undefined) throw this.#broken;
  }

  /** The error that `check` throws, if any. */
  failure(): AppError | undefined {
    return this.#broken;
  }

  /** Resolves when all that has been written is on the disk. @throws AppError("unavailable") */
  async sync(): Promise<void> {
    if (this.#cores === 1 && this.#quick >= quickInRow) return this.#waitForDisk();
    // One that has begun may have missed what was just written: it is the one after that counts.
    this.#next ??= this.#syncAfter(this.#syncing);
    return await this.#next;
  }

  /** Resolves when nothing is on its way any more. Nothing may be asked for then. */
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

  /** What the disk has of it is unknown, and a second fdatasync would not tell (fsync(2), Linux since 4.13). */
  #fail(error: unknown): AppError {
    this.#broken = new AppError("unavailable", `cannot flush the database to disk: ${messageOf(error)}`, {
      hint: "fix the disk problem, then restart the head",
      cause: error,
    });
    return this.#broken;
  }
}
