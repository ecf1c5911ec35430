import { constants } from "node:os";
import { bootClockMs } from "../gossip/clock.ts";
import { decodeExit, encodeExit, frame } from "../local/frames.ts";
import type { JobUsage } from "../records/ledger.ts";
import { endOfExit, timeoutStatus } from "./job-end.ts";
import type { JobEvent } from "./job-events.ts";
import type { JobListener, JobPort } from "./job-port.ts";
import type { JobKind } from "./job-state.ts";
import { RunClock } from "./time-limit.ts";

/** The part of `SubmittedJob` that its runs use. */
type Job = {
  readonly origin: { id: string; kind: JobKind };
  dispatch: (event: JobEvent) => unknown;
  add: (usage: JobUsage) => void;
};

export type Run = {
  node: string;
  /** Resolves with undefined after it has reported the job as lost. */
  start: (listener: JobListener) => Promise<JobPort | undefined>;
  timeoutMs: number | undefined;
  tty: boolean;
  /** The job is not placed again if it fails to reach this node. */
  isLastTry: boolean;
  /** The client submits the job again if the node fails. */
  retries: boolean;
};

/** A job whose client has gone gets this time to report its usage after SIGKILL. */
const lastReportMs = 5000;

/** Follows the runs of a job on the nodes, and turns their frames into events. */
export class JobRuns {
  readonly #job: Job;
  readonly #ports = new Set<JobPort>();
  readonly #earlySignals: number[] = [];

  constructor(job: Job) {
    this.#job = job;
  }

  /** Signals the job on its nodes, or when it arrives there. */
  signal(signal: number): void {
    if (this.#ports.size === 0) this.#earlySignals.push(signal);
    for (const port of this.#ports) port.send(frame.signal, Uint8Array.of(signal));
  }

  /** Starts the job on a node. `listener` gets each frame after the job's state has followed it. */
  async follow(
    { node, start, timeoutMs, tty, isLastTry, retries }: Run,
    listener: JobListener,
  ): Promise<JobPort | undefined> {
    const job = this.#job;
    const { id, kind } = job.origin;
    const run: { port?: JobPort | undefined; clock?: RunClock; timer?: NodeJS.Timeout; isOver?: true } = {};
    const finish = (): void => {
      run.isOver = true;
      run.clock?.cancel();
      clearTimeout(run.timer);
      if (run.port !== undefined) this.#ports.delete(run.port);
    };
    const signal = (number: number): void => run.port?.send(frame.signal, Uint8Array.of(number));
    const exited = (payload: Uint8Array): Uint8Array => {
      const exit = decodeExit(Buffer.from(payload));
      const result = run.clock?.complete(endOfExit(exit)) ?? endOfExit(exit);
      const reason = run.timer !== undefined && { reason: "its mexec has exited" };
      job.add(result);
      job.dispatch({ kind: "exited", node, end: { endedAtMs: bootClockMs(), ...result, ...reason } });
      if (result.outcome !== "timeout") return payload;
      // A list reports the time-out of a task itself.
      if (kind === "part") listener.frame(frame.timedOut, new Uint8Array());
      else listener.frame(frame.stderr, Buffer.from(`mexec: job ${id} timed out${tty ? "\r\n" : "\n"}`));
      return encodeExit({ ...exit, ended: { by: "status", status: timeoutStatus } });
    };
    run.port = await start({
      frame: (type, payload) => {
        if (type === frame.times) return run.clock?.take(payload);
        const text = (): string => Buffer.from(payload).toString();
        if (type === frame.started) {
          job.dispatch({ kind: "started", node });
          if (kind !== "detached") run.clock = new RunClock(timeoutMs, signal);
        } else if (type === frame.moved) job.dispatch({ kind: "started", node: text() });
        else if (type === frame.exit || type === frame.error) finish();
        if (type === frame.error) job.dispatch({ kind: "failed", node, reason: text() });
        listener.frame(type, type === frame.exit ? exited(payload) : payload);
      },
      lost: (loss) => {
        finish();
        job.dispatch({ kind: "lost", node, code: loss.code, reason: loss.message, isLastTry, retries });
        listener.lost(loss);
      },
    });
    const { port } = run;
    if (port === undefined || run.isOver) return port;
    this.#ports.add(port);
    for (const number of this.#earlySignals.splice(0)) signal(number);
    if (kind === "part") return port;
    const kill = (): void => {
      if (run.isOver || run.timer !== undefined) return;
      signal(constants.signals.SIGKILL);
      for (const stream of [1, 2]) port.send(frame.closed, Uint8Array.of(stream));
      run.timer = setTimeout(() => port.kill(), lastReportMs).unref();
    };
    return { send: (type, payload) => port.send(type, payload), kill };
  }
}
