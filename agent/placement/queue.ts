import type { Placed, PlacementDeps } from "./deps.ts";
import type { Ticket } from "./request.ts";

/** `lacksMemory`: a node had a free slot, so a job that needs less memory may start. */
export type Blocked = { kind: "blocked"; message: string; lacksMemory: boolean };

export type WaitingJob = {
  /** Jobs with the same key may run on the same nodes, and wait in one line. */
  key: string;
  /** The permitted nodes; absent: all. */
  nodes: readonly string[] | undefined;
  order: number;
  /** The memory that its user requires, or 0. */
  memoryMiB: number;
  ticket: Ticket | undefined;
  signal: AbortSignal;
  attempt: () => Promise<Placed | Blocked>;
};

/** `line` is absent during an attempt. */
type Waiter = WaitingJob & PromiseWithResolvers<Placed> & { line?: Line | undefined };

type Line = {
  nodes: ReadonlySet<string> | undefined;
  /** Oldest first. */
  waiters: Waiter[];
  /** The reason of the last failed attempt. */
  message: string;
  /** Jobs that require at least this much memory cannot start now. */
  blockedMiB: number;
  wake: () => void;
};

/** The first retries come soon, because other reservations last only moments. The later ones follow the load reports. */
export function retryDelayMs(round: number): number {
  return Math.min(250, 20 * 2 ** round);
}

/**
 * Holds the jobs that wait for a slot. Only the oldest job of a line is tried, so the cost of waiting does not grow with the number of jobs.
 * A job that waits for memory lets smaller ones pass, because that memory may never become free.
 */
export class WaitingJobs {
  readonly #sleep: PlacementDeps["sleep"];
  readonly #lines = new Map<string | Waiter, Line>();

  constructor(sleep: PlacementDeps["sleep"]) {
    this.#sleep = sleep;
  }

  /** Returns why a new job must wait behind others, or undefined if it may try at once. */
  ahead({ key, memoryMiB }: WaitingJob): Blocked | undefined {
    const line = this.#lines.get(key);
    if (line === undefined || memoryMiB < line.blockedMiB) return undefined;
    return { kind: "blocked", message: line.message, lacksMemory: line.blockedMiB > 0 };
  }

  /** Resolves with the first attempt that is not blocked. Rejects when the job's signal aborts. */
  async wait(job: WaitingJob, blocked: Blocked): Promise<Placed> {
    const waiter: Waiter = { ...job, ...Promise.withResolvers<Placed>() };
    const reconsider = (): void => {
      if (waiter.line === undefined) return;
      remove(waiter);
      this.#add(waiter, blocked)?.wake();
    };
    job.signal.addEventListener("abort", reconsider);
    void job.ticket?.needed.then(reconsider);
    this.#add(waiter, blocked);
    try {
      return await waiter.promise;
    } finally {
      job.signal.removeEventListener("abort", reconsider);
    }
  }

  /** Retries the lines that may use this node, beginning with the one that has the oldest job. */
  wake(node: string): void {
    const oldest = ({ waiters }: Line): number => waiters[0]?.order ?? 0;
    const lines = [...this.#lines.values()].filter(({ nodes }) => nodes?.has(node) ?? true);
    for (const line of lines.toSorted((left, right) => oldest(left) - oldest(right))) line.wake();
  }

  #add(waiter: Waiter, blocked: Blocked): Line | undefined {
    if (waiter.signal.aborted) {
      waiter.reject(waiter.signal.reason);
      return undefined;
    }
    // A job that a running job depends on must not wait behind others.
    const key = waiter.ticket?.isNeeded === true ? waiter : waiter.key;
    const known = this.#lines.get(key);
    const line = known ?? {
      nodes: waiter.nodes && new Set(waiter.nodes),
      waiters: [],
      message: blocked.message,
      blockedMiB: blocked.lacksMemory ? waiter.memoryMiB : 0,
      wake: () => undefined,
    };
    line.waiters.splice(line.waiters.findLastIndex(({ order }) => order < waiter.order) + 1, 0, waiter);
    waiter.line = line;
    if (known === undefined) void this.#serve(key, line);
    return line;
  }

  async #serve(key: string | Waiter, line: Line): Promise<void> {
    this.#lines.set(key, line);
    const { signal } = new AbortController();
    const nextWake = (): Promise<void> => new Promise((resolve) => void (line.wake = resolve));
    let woken = nextWake();
    for (let round = 0; line.waiters.length > 0; round += 1) {
      await Promise.race([woken, this.#sleep(retryDelayMs(round), signal)]);
      // A slot that becomes free during the attempts causes another round at once.
      woken = nextWake();
      if (await this.#tryInOrder(line)) round = -1;
    }
    this.#lines.delete(key);
  }

  /** Returns true if a job has left the line. */
  async #tryInOrder(line: Line): Promise<boolean> {
    let hasMoved = false;
    let blockedMiB = Infinity;
    const next = (): Waiter | undefined => line.waiters.find(({ memoryMiB }) => memoryMiB < blockedMiB);
    for (let waiter = next(); waiter !== undefined; waiter = next()) {
      remove(waiter);
      const result = await waiter.attempt().catch((error: unknown): undefined => {
        waiter.reject(error);
      });
      if (result?.kind === "blocked") {
        blockedMiB = result.lacksMemory ? waiter.memoryMiB : 0;
        line.message = result.message;
        this.#add(waiter, result);
        continue;
      }
      hasMoved = true;
      if (result !== undefined) waiter.resolve(result);
    }
    line.blockedMiB = blockedMiB;
    return hasMoved;
  }
}

function remove(waiter: Waiter): void {
  waiter.line?.waiters.splice(waiter.line.waiters.indexOf(waiter), 1);
  waiter.line = undefined;
}
