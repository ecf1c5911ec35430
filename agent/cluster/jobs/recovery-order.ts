import type { SubmittedJob } from "./submitted-job.ts";

/** No job is placed before `least`, so that the agent can learn the load of the nodes. None waits for another beyond `most`. */
const delayMs = { least: 1500, most: 10_000 };

/** Places the waiting jobs of the previous agent in their old order, although their clients connect again in any order. */
export class RecoveryOrder {
  readonly #gates = new WeakMap<SubmittedJob, Promise<unknown>>();
  #next: Promise<unknown> | undefined;
  #limit: Promise<unknown> | undefined;

  /** Must be called for the jobs in the order of their submission. */
  add(job: SubmittedJob): void {
    const gate = this.#next ?? after(delayMs.least);
    this.#limit ??= after(delayMs.most);
    this.#gates.set(job, Promise.race([gate, this.#limit]));
    this.#next = gate.then(() => job.until((state) => state.is !== "waiting" || state.cause.is !== "none"));
  }

  /** Returns a promise that resolves when each older job has a place or a position in a queue, or undefined for a new job. */
  gateOf(job: SubmittedJob): Promise<unknown> | undefined {
    return this.#gates.get(job);
  }
}

function after(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms).unref());
}
