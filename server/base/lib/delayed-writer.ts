import pLimit from "p-limit";
import type { Log } from "./log.ts";
import { RepeatedWork } from "./repeated-work.ts";

export type DelayedWriterOptions<Key> = {
  /** How long changes are collected, and how long the writer waits after a failure. */
  delayMs: number;
  /** Writes the current values of the keys. Calls never overlap. */
  write: (keys: Key[]) => Promise<void>;
  log: Log;
  /** Describes a failed write, in the log and in the list of problems. */
  failure: string;
};

/** Collects the keys of changed values and writes them in one batch after a delay. It retries until the write succeeds. */
export class DelayedWriter<Key> {
  readonly #options: DelayedWriterOptions<Key>;
  readonly #unsaved = new Set<Key>();
  readonly #serially = pLimit(1);
  readonly #writes: RepeatedWork;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(options: DelayedWriterOptions<Key>) {
    this.#options = options;
    this.#writes = new RepeatedWork(options.log, options.failure, { isWrite: true });
  }

  changed(key: Key): void {
    this.#unsaved.add(key);
    this.#schedule();
  }

  /** Resolves once all earlier changes have been written, or the write has failed. */
  flush(): Promise<void> {
    this.#cancelTimer();
    return this.#serially(async () => {
      const keys = [...this.#unsaved];
      this.#unsaved.clear();
      try {
        if (keys.length > 0) await this.#options.write(keys);
        this.#writes.clear();
      } catch (error) {
        this.#writes.failed(error);
        for (const key of keys) this.#unsaved.add(key);
        if (this.#isStopped) this.#writes.clear();
        else this.#schedule();
      }
    });
  }

  /** Resolves when the writes that have been started are finished. */
  idle(): Promise<void> {
    return this.#serially(() => undefined);
  }

  /** Makes a last attempt to write, which is not retried. Neither is a later one, because the process may outlive the store. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.flush();
    this.#cancelTimer();
  }

  #schedule(): void {
    this.#timer ??= setTimeout(() => void this.flush(), this.#options.delayMs).unref();
  }

  #cancelTimer(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}
