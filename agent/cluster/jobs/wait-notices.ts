import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { isAccepted, isWaiting } from "./job-state.ts";
import { hasPidNamespace } from "./processes.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** A shorter wait is not worth a message. */
const noticeMs = 200;

/** Each waiting job holds one of its user's 4,096 connections. A build, `mps`, `mkill` and the reports of ended jobs need the others. */
const detachedWaiting = 2000;

/** Tells the user of a job that it waits, and lets the caller of a detached one return. */
export class WaitNotices {
  readonly #connectionOf: (job: SubmittedJob) => LocalConnection | undefined;
  readonly #enabled = new WeakSet<SubmittedJob>();
  readonly #notified = new WeakSet<SubmittedJob>();
  /** The accepted jobs that have not started, by user. */
  readonly #accepted = new Map<number, Set<SubmittedJob>>();

  constructor(connectionOf: (job: SubmittedJob) => LocalConnection | undefined) {
    this.#connectionOf = connectionOf;
  }

  /** Records that the job's user wants to know why it waits. */
  enable(job: SubmittedJob): void {
    this.#enabled.add(job);
  }

  /** Must be called when a job enters a queue. `isGuess`: an estimate of its memory is a cause. */
  waits(job: SubmittedJob, line: string, isGuess: boolean): void {
    const notice = (): void => {
      // The user cannot know that an estimate makes the job wait, so that is printed even without a terminal.
      if (this.#notified.has(job) || !isWaiting(job.state) || !(isGuess || this.#enabled.has(job))) return;
      this.#notified.add(job);
      this.#connectionOf(job)?.send(frame.note, `mexec: ${line} (job ${job.origin.id})\n`);
    };
    if (job.origin.kind !== "detached") return void setTimeout(notice, noticeMs).unref();
    notice();
    this.#accept(job);
  }

  /** Must be called after each change of a job's state. */
  changed(job: SubmittedJob): void {
    const { uid, kind } = job.origin;
    if (kind !== "detached") return;
    const accepted = this.#accepted.getOrInsertComputed(uid, () => new Set());
    if (isAccepted(job.state)) accepted.add(job);
    else accepted.delete(job);
    // The job's node may stay silent for minutes.
    if (job.state.is === "unconfirmed") this.#accept(job);
  }

  #accept(job: SubmittedJob): void {
    const { uid, pid } = job.origin;
    const connection = this.#connectionOf(job);
    // The background mexec would be killed when its caller exits.
    if (isAccepted(job.state) || hasPidNamespace(pid)) return;
    if ((this.#accepted.get(uid)?.size ?? 0) < detachedWaiting) {
      if (isAccepted(job.dispatch({ kind: "accepted" }))) connection?.send(frame.waiting, "");
      return;
    }
    const note = `mexec: ${detachedWaiting} of your jobs wait already, so --detach returns only when this one has started\n`;
    connection?.send(frame.note, `${note}try: mexec --detach --list FILE\n`);
  }
}
