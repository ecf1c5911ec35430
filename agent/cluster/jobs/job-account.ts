import { constants } from "node:os";
import { decodeExit, encodeExit, frame } from "../local/frames.ts";
import type { JobEnd, JobLedger, JobUsage } from "../records/ledger.ts";
import { noPlace } from "./host.ts";
import { endOfExit, timedOut, timeoutStatus } from "./job-end.ts";
import type { JobFacts } from "./job-hello.ts";
import type { JobListener, JobPort } from "./job-port.ts";
import { deadlineIn, TimeLimit } from "./time-limit.ts";

export type AccountOptions = {
  /** A recipe line has none, and gets one from its node. */
  id: string | undefined;
  ledger: JobLedger;
  /** This machine's name. */
  node: () => string;
  /** A task or a recipe line has no record. It counts towards `whole`, if that list or build is known. */
  part?: { whole: JobAccount | undefined };
  detached?: boolean;
  migratable?: boolean;
  /** The job runs on several nodes, and is ended by the code that has started it. */
  all?: boolean;
  timeoutMs?: number | undefined;
  tty?: boolean;
};

type Start = (listener: JobListener) => Promise<JobPort | undefined>;

/** A job whose client has gone gets this time to report its usage after SIGKILL. */
const lastReportMs = 5000;

/** The ledger is saved when a job has run this long, so that the job keeps its record and its slot if the agent is killed. */
const saveMs = 20;

/** Follows the runs of a job that was submitted here on the nodes, and keeps its record up to date. */
export class JobAccount {
  readonly options: AccountOptions;
  /** How the job has ended if its client neither tries again nor reports otherwise. */
  pending: JobEnd | undefined;
  /** The client tries again if the node fails. */
  isRetried = false;
  hasStarted = false;
  /** True if the record has ended, or if another node has taken it over. */
  isOver = false;
  onOver: () => void = () => undefined;
  /** Is called if the connection to a detached job's node breaks. */
  onOutOfSight: () => void = () => undefined;
  /** The CPU time of the runs and parts that have ended. */
  cpuSeconds = 0;
  readonly #ports = new Set<JobPort>();
  #earlySignals: number[] = [];
  #resume: object = {};
  #saveTimer: NodeJS.Timeout | undefined;

  constructor(options: AccountOptions) {
    this.options = options;
  }

  get id(): string {
    return this.options.id ?? "";
  }

  /** The ID of the record that covers this job. It is the value of MEXEC_JOB. */
  get recordId(): string {
    return this.#whole.id;
  }

  get #whole(): JobAccount {
    return this.options.part?.whole ?? this;
  }

  /** Returns what the job's node must know besides the process. */
  facts(): JobFacts | undefined {
    const { id, ledger, detached, timeoutMs } = this.options;
    if (id === undefined) return undefined;
    return detached === true ? { id, timeoutMs, ticket: ledger.ticket(id) } : { id };
  }

  /** Adds to what a restarted agent learns of the job. */
  remember(fields: object): void {
    this.#resume = { ...this.#resume, ...fields };
    this.options.ledger.remember(this.id, this.#resume);
  }

  start(node: string): void {
    this.hasStarted = true;
    this.pending = undefined;
    this.options.ledger.start(this.recordId, node);
    if (this.options.part === undefined)
      this.#saveTimer ??= setTimeout(() => this.options.ledger.save(), saveMs).unref();
  }

  add({ cpuSeconds = 0, peakMemoryBytes = 0 }: JobUsage): void {
    const whole = this.#whole;
    whole.cpuSeconds += cpuSeconds;
    this.options.ledger.use(whole.id, { cpuSeconds: whole.cpuSeconds, peakMemoryBytes });
    if (whole !== this) whole.remember({});
  }

  end(end: JobEnd): void {
    if (this.isOver) return;
    this.options.ledger.end(this.id, end);
    this.#close();
  }

  /** Signals the job on its nodes, or when it arrives there. */
  signal(signal: number): void {
    if (this.#ports.size === 0) this.#earlySignals.push(signal);
    for (const port of this.#ports) port.send(frame.signal, Uint8Array.of(signal));
  }

  /** Starts the job on a node with `start`, and passes its frames to `listener`. */
  async follow(node: string, start: Start, listener: JobListener): Promise<JobPort | undefined> {
    const { detached, part, timeoutMs, tty } = this.options;
    const run: { port?: JobPort | undefined; limit?: TimeLimit; timer?: NodeJS.Timeout; isOver?: true } = {};
    const finish = (): void => {
      run.isOver = true;
      run.limit?.cancel();
      clearTimeout(run.timer);
      if (run.port !== undefined) this.#ports.delete(run.port);
    };
    const signal = (number: number): void => run.port?.send(frame.signal, Uint8Array.of(number));
    const exited = (payload: Uint8Array): Uint8Array => {
      const exit = decodeExit(Buffer.from(payload));
      const isLate = run.limit?.hasExpired === true;
      const end = isLate ? timedOut(endOfExit(exit)) : endOfExit(exit);
      this.add(end);
      this.#endRun(run.timer === undefined ? end : { ...end, reason: "its mexec has exited" });
      if (!isLate) return payload;
      listener.frame(frame.stderr, Buffer.from(`mexec: job ${this.id} timed out${tty ? "\r\n" : "\n"}`));
      return encodeExit({ ...exit, ended: { by: "status", status: timeoutStatus } });
    };
    // If this agent is killed from now on, only the node can know whether the job runs.
    if (detached === true) this.remember({ sentTo: node });
    run.port = await start({
      frame: (type, payload) => {
        if (type === frame.started) {
          this.#started(node);
          if (!this.isOver) run.limit = new TimeLimit(deadlineIn(timeoutMs), signal);
        } else if (type === frame.moved) this.start(Buffer.from(payload).toString());
        else if (type === frame.exit || type === frame.error) finish();
        if (type === frame.error) this.#refused(Buffer.from(payload).toString());
        listener.frame(type, type === frame.exit ? exited(payload) : payload);
      },
      lost: (message, lastNode) => {
        finish();
        this.#lost(node, message);
        listener.lost(message, lastNode);
      },
    });
    const { port } = run;
    if (port === undefined || run.isOver) return port;
    this.#ports.add(port);
    for (const number of this.#earlySignals.splice(0)) signal(number);
    if (part !== undefined) return port;
    const kill = (): void => {
      if (run.isOver || run.timer !== undefined) return;
      signal(constants.signals.SIGKILL);
      for (const stream of [1, 2]) port.send(frame.closed, Uint8Array.of(stream));
      run.timer = setTimeout(() => port.kill(), lastReportMs).unref();
    };
    return { send: (type, payload) => port.send(type, payload), kill };
  }

  #started(node: string): void {
    const { detached, ledger } = this.options;
    if (detached !== true) return this.start(node);
    this.hasStarted = true;
    // A migratable job that starts here has taken over its record already.
    if (node !== this.options.node()) ledger.handOver(this.id, node);
    this.#close();
  }

  #refused(reason: string): void {
    const end: JobEnd = { outcome: "not-started", reason };
    if (this.options.detached !== true) return this.#endRun(end);
    // The client first writes the line in the output file.
    this.pending = end;
    this.remember({ sentTo: undefined });
  }

  #lost(node: string, reason: string): void {
    const { detached, ledger } = this.options;
    if (this.isOver) return this.onOutOfSight();
    if (reason.includes(noPlace) || this.isRetried) {
      this.pending = { outcome: this.hasStarted || this.isRetried ? "lost" : "not-started", reason };
      if (detached === true) this.remember({ sentTo: undefined });
    } else if (detached === true && !this.hasStarted) {
      // The node may have started the job. If it does not report that, the head ends the record as lost.
      ledger.handOver(this.id, node);
      this.#close();
      this.onOutOfSight();
    } else this.#endRun({ outcome: "lost", reason });
  }

  #endRun(end: JobEnd): void {
    if (this.options.all === true) this.pending = end.status === 0 ? (this.pending ?? end) : end;
    else this.end(end);
  }

  #close(): void {
    this.isOver = true;
    clearTimeout(this.#saveTimer);
    this.onOver();
  }
}
