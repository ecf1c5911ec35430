import { messageOf } from "../../common/errors.ts";
import { estimateOf } from "../placement/estimate.ts";
import { type BalancedJob, Balancer } from "./balance.ts";
import type { Context } from "./context.ts";
import type { HostedJob } from "./hosted-job.ts";
import { candidates, type Mover, type MoveRequest } from "./mover.ts";

const checkMs = 1000;

/** A job that was refused is offered again soon. A move that failed has paused the job, so that wait doubles each time. */
const retry = { refusedMs: 5000, failedMs: 15_000, failedMostMs: 1_800_000 };

type Tracked = {
  /** The start of the job by `performance.now`. */
  startedMs: number;
  cpuSeconds: number;
  measuredAtMs: number;
  cpuShare: number;
  /** Undefined until it has been read once; the control group may have had an earlier job. */
  waitedSeconds?: number;
  waitShare: number;
  memoryMiB: number;
  failures: number;
  retryAtMs: number;
  /** Whether an attempt to move it has failed since the drain began. */
  stuck: boolean;
};

/** Watches the migratable jobs on this node, and moves them when the node is drained or overloaded. Idle without such jobs. */
export class Supervisor {
  readonly #context: Context;
  readonly #mover: Mover;
  readonly #balancer = new Balancer();
  readonly #tracked = new Map<HostedJob, Tracked>();
  #timer: NodeJS.Timeout | undefined;
  #wasDrained = false;

  constructor(context: Context, mover: Mover) {
    this.#context = context;
    this.#mover = mover;
  }

  add(job: HostedJob): void {
    // The job may have started on a node with another clock.
    const startedMs = performance.now() - Math.max(0, Date.now() - job.description.startedAtMs);
    const usage = {
      startedMs,
      cpuSeconds: job.history.cpuSeconds,
      measuredAtMs: performance.now(),
      cpuShare: 0,
    };
    this.#tracked.set(job, { ...usage, waitShare: 0, memoryMiB: 0, failures: 0, retryAtMs: 0, stuck: false });
    void job.ended.then(() => this.#tracked.delete(job));
    this.#balancer.reset();
    this.#schedule();
  }

  /** The jobs submitted here that a drain is still moving away. Placement counts only remote jobs. */
  get evacuating(): number {
    if (!this.#context.own().drained) return 0;
    return [...this.#tracked].filter(([job, { stuck }]) => !job.guest && !stuck).length;
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#tracked.size === 0) return;
    this.#timer = setTimeout(() => {
      void this.#check()
        .catch((error: unknown) => this.#context.say(`cannot check migratable jobs: ${messageOf(error)}`))
        .finally(() => {
          this.#timer = undefined;
          this.#schedule();
        });
    }, checkMs).unref();
  }

  async #check(): Promise<void> {
    for (const [job, tracked] of this.#tracked) await measure(job, tracked);
    const { drained } = this.#context.own();
    if (drained !== this.#wasDrained)
      for (const tracked of this.#tracked.values()) Object.assign(tracked, { retryAtMs: 0, stuck: false });
    this.#wasDrained = drained;
    if (this.#mover.busy) {
      this.#balancer.reset();
      return;
    }
    const due = [...this.#tracked].filter(([, { retryAtMs }]) => retryAtMs <= performance.now());
    if (!drained) return this.#balance(due);
    for (const [job, tracked] of due)
      if (this.#context.own().drained) await this.#move(job, tracked, { cause: "drain" });
  }

  async #balance(due: readonly [HostedJob, Tracked][]): Promise<void> {
    const load = this.#context.ownLoad();
    if (load === undefined) return;
    const jobs = due
      .filter(([job]) => job.restsUntilMs <= performance.now())
      .map(([{ description, lastMoveMs }, { startedMs, cpuShare, waitShare, memoryMiB }]): BalancedJob => {
        const ageMs = performance.now() - startedMs;
        return { id: description.id, cpuShare, waitShare, memoryMiB, ageMs, lastMoveMs };
      });
    const others = jobs.length === 0 ? [] : candidates(this.#context);
    const proposal = this.#balancer.check({ own: estimateOf(load, [], 0), jobs, others });
    const chosen = due.find(([job]) => job.description.id === proposal?.job);
    if (proposal === undefined || chosen === undefined) return;
    const targets = proposal.targets.flatMap((id) => others.find((each) => each.id === id)?.member ?? []);
    const { needs, maxCost } = proposal;
    await this.#move(...chosen, { cause: "balance", targets, cores: needs.cores, maxCost });
  }

  async #move(job: HostedJob, tracked: Tracked, request: MoveRequest): Promise<void> {
    const report = await this.#mover.move(job, request);
    if (report.moved) return;
    tracked.stuck = request.cause === "drain";
    // While it waits, the balancer turns to the other jobs.
    const refusedMs = request.cause === "drain" ? retry.refusedMs : retry.failedMs * 4;
    const failedMs = Math.min(retry.failedMs * 2 ** tracked.failures, retry.failedMostMs);
    tracked.retryAtMs = performance.now() + (report.attempted ? failedMs : refusedMs);
    if (report.attempted) tracked.failures += 1;
  }
}

async function measure(job: HostedJob, tracked: Tracked): Promise<void> {
  const nowMs = performance.now();
  const { cpuSeconds } = job.history;
  const waitedSeconds = job.group?.waitedSeconds() ?? 0;
  const elapsedSeconds = Math.max(1, nowMs - tracked.measuredAtMs) / 1000;
  const cpuShare = (tracked.cpuShare + (cpuSeconds - tracked.cpuSeconds) / elapsedSeconds) / 2;
  const waited = waitedSeconds - (tracked.waitedSeconds ?? waitedSeconds);
  const waitShare = (tracked.waitShare + waited / elapsedSeconds) / 2;
  Object.assign(tracked, { cpuSeconds, waitedSeconds, measuredAtMs: nowMs, cpuShare, waitShare });
  tracked.memoryMiB = Math.ceil(((await job.group?.memoryBytes()) ?? 0) / 2 ** 20);
  job.place.usedMiB = tracked.memoryMiB;
}
