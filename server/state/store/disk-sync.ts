import { closeSync, fdatasync, openSync } from "node:fs";
import { promisify } from "node:util";
import { AppError, messageOf } from "../../base/lib/errors.ts";

/** Flushes a file to disk. It rejects on a disk error. */
export type Flush = (fd: number) => Promise<void>;

/** Flushes one file to disk in a background thread, so that the head can handle packets meanwhile. Concurrent calls share one flush. */
export class DiskSync {
  readonly #fd: number;
  readonly #flush: Flush;
  #syncing: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  #broken: AppError | undefined;

  constructor(file: string, flush: Flush = promisify(fdatasync)) {
    this.#fd = openSync(file, "r");
    this.#flush = flush;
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
    // A running flush may have missed the latest write, so wait for the next one.
    this.#next ??= this.#syncAfter(this.#syncing);
    return await this.#next;
  }

  /** Waits for pending flushes and closes the file. Do not call `sync` afterwards. */
  async close(): Promise<void> {
    await Promise.allSettled([this.#syncing, this.#next]);
    closeSync(this.#fd);
  }

  async #syncAfter(earlier: Promise<void> | undefined): Promise<void> {
    await earlier?.catch(() => undefined);
    this.#syncing = this.#next;
    this.#next = undefined;
    this.check();
    try {
      await this.#flush(this.#fd);
    } catch (error) {
      throw this.#fail(error);
    }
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
