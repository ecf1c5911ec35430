import type { Placed, PlacementDeps } from "./deps.ts";
import type { Ticket } from "./request.ts";

/**
 * The result of an attempt that found no node for now. `isGuess`: an estimate of the job's memory is a cause. `isAway`: no node is merely busy.
 * `leavesHead`: the job comes from the head, and waits for a node that is busy.
 */
export type Blocked = {
  kind: "blocked";
  message: string;
  isGuess: boolean;
  isAway: boolean;
  leavesHead: boolean;
};

export type WaitingJob = {
  /**
   * Identifies the job's queue. Jobs have the same key if they have the same user, architecture and permitted nodes,
   * and about the same needs.
   */
  key: string;
  /** Identifies the job's queue to other nodes; see `queueNumber`. */
  queue: number;
  /** The names of the nodes that may run the job, or undefined if all nodes may. */
  nodes: readonly string[] | undefined;
  order: number;
  ticket: Ticket | undefined;
  signal: AbortSignal;
  /** `offers`: the nodes that hold a slot for the job's queue. The attempt removes those that it has answered. */
  attempt: (offers?: Set<number>) => Promise<Placed | Blocked>;
};

/** A queued job. `line` is the job's queue. `line` is undefined while an attempt to place the job is in progress. */
type Waiter = WaitingJob & PromiseWithResolvers<Placed> & { line?: Line | undefined };

/** A queue of jobs that may run on the same nodes. */
type Line = {
  /** Undefined for a job that needs no slot. */
  queue: number | undefined;
  /** The nodes that have offered a slot and await a reply. */
  offers: Set<number>;
  nodes: ReadonlySet<string> | undefined;
  /** The queued jobs, oldest first. */
  waiters: Waiter[];
  /** The reason why the last attempt to place a job from this queue failed. */
  blocked: Blocked;
  /** Whether the first job has left `waiters` for an attempt. */
  isTrying: boolean;
  wake: () => void;
};

/**
 * Returns the delay before the next attempt to place a job. The first delays are short, because reservations of other
 * jobs are often released within moments. The delay doubles in each round, up to 250 ms.
 */
export function retryDelayMs(round: number): number {
  return Math.min(250, 20 * 2 ** round);
}

/** Returns the 32-bit FNV-1a hash of a queue's key. It stays the same when the queue empties and fills again. */
export function queueNumber(key: string): number {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < key.length; at += 1) hash = Math.imul(hash ^ key.charCodeAt(at), 0x0100_0193);
  return hash >>> 0;
}

/**
 * Holds the jobs that wait for a slot, in one queue per `WaitingJob.key`. Only the oldest job in each queue is retried,
 * so more waiting jobs do not cause more attempts.
 */
export class WaitingJobs {
  readonly #sleep: PlacementDeps["sleep"];
  readonly #decline: PlacementDeps["decline"];
  readonly #emptied: (queue: number) => void;
  readonly #lines = new Map<string | Waiter, Line>();

  constructor(
    sleep: PlacementDeps["sleep"],
    decline: PlacementDeps["decline"],
    emptied: (queue: number) => void,
  ) {
    this.#emptied = emptied;
    this.#sleep = sleep;
    this.#decline = decline;
  }

  /** Returns the reason why a new job must wait behind queued jobs, or undefined if it may be placed at once. */
  ahead({ key }: WaitingJob): Blocked | undefined {
    return this.#lines.get(key)?.blocked;
  }

  /** Returns the number of jobs in a job's queue. */
  count({ key }: WaitingJob): number {
    const line = this.#lines.get(key);
    return line === undefined ? 0 : line.waiters.length + Number(line.isTrying);
  }

  /** Queues a job and retries it until the result is no longer `blocked`. Rejects when the job's signal aborts. */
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

  /** Retries the queues whose jobs may run on the given node, starting with the queue that has the oldest job. */
  wake(node: string): void {
    const oldest = ({ waiters }: Line): number => waiters[0]?.order ?? 0;
    const lines = [...this.#lines.values()].filter(({ nodes }) => nodes?.has(node) ?? true);
    for (const line of lines.toSorted((left, right) => oldest(left) - oldest(right))) line.wake();
  }

  /** Retries the queue for which a node holds a slot, or declines the slot if no job waits there any longer. */
  offered(queue: number, node: number): void {
    const line = this.#lines.values().find((each) => each.queue === queue);
    if (line === undefined) return this.#decline(node, queue);
    line.offers.add(node);
    line.wake();
  }

  #add(waiter: Waiter, blocked: Blocked): Line | undefined {
    if (waiter.signal.aborted) {
      waiter.reject(waiter.signal.reason);
      return undefined;
    }
    // If a running job depends on the waiting job, give the waiting job its own queue, so that it does not wait behind
    // other jobs.
    const key = waiter.ticket?.isNeeded === true ? waiter : waiter.key;
    const known = this.#lines.get(key);
    const line = known ?? {
      queue: key === waiter ? undefined : waiter.queue,
      offers: new Set<number>(),
      nodes: waiter.nodes && new Set(waiter.nodes),
      waiters: [],
      blocked,
      isTrying: false,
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
      // Set up the next wake-up first, so that a slot that becomes free during the attempts starts another round at
      // once.
      woken = nextWake();
      if (await this.#tryInOrder(line)) round = -1;
    }
    this.#lines.delete(key);
    if (line.queue === undefined) return;
    for (const node of line.offers) this.#decline(node, line.queue);
    this.#emptied(line.queue);
  }

  /** Tries to place the queued jobs, oldest first. Returns true if at least one job has left the queue. */
  async #tryInOrder(line: Line): Promise<boolean> {
    let hasMoved = false;
    for (let [waiter] = line.waiters; waiter !== undefined; [waiter] = line.waiters) {
      remove(waiter);
      line.isTrying = true;
      const result = await waiter.attempt(line.offers).catch((error: unknown): undefined => {
        waiter.reject(error);
      });
      line.isTrying = false;
      if (result?.kind === "blocked") {
        line.blocked = result;
        this.#add(waiter, result);
        break;
      }
      hasMoved = true;
      if (result !== undefined) waiter.resolve(result);
    }
    return hasMoved;
  }
}

function remove(waiter: Waiter): void {
  waiter.line?.waiters.splice(waiter.line.waiters.indexOf(waiter), 1);
  waiter.line = undefined;
}
