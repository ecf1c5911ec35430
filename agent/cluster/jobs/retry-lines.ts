const retryMs = 1000;

/**
 * Holds the jobs that no node can take for now, in one line for each kind of request. Only the first job of a line is tried, so a long
 * line costs no more than a short one, and keeps its order.
 */
export class RetryLines {
  /** Each job has the function that ends its pause. */
  readonly #lines = new Map<string, Map<object, () => void>>();
  readonly #keys = new Map<object, string>();

  /** Resolves when the job is to be placed again, or has left its line. */
  async pause(job: object, key: string): Promise<void> {
    if (this.#keys.get(job) !== key) this.leave(job);
    const { promise, resolve } = Promise.withResolvers<void>();
    const line = this.#lines.getOrInsertComputed(key, () => new Map());
    this.#keys.set(job, key);
    line.set(job, resolve);
    if (line.keys().next().value === job) setTimeout(resolve, retryMs).unref();
    await promise;
  }

  /** Takes a job out of its line. If it was the first, the next one is tried at once. */
  leave(job: object): void {
    const key = this.#keys.get(job) ?? "";
    const line = this.#lines.get(key);
    if (line === undefined) return;
    const wasFirst = line.keys().next().value === job;
    line.get(job)?.();
    line.delete(job);
    this.#keys.delete(job);
    if (line.size === 0) this.#lines.delete(key);
    else if (wasFirst) line.values().next().value?.();
  }
}
