import { bootClockMs } from "../gossip/clock.ts";
import type { DetachedJob } from "../jobs/detached-job.ts";
import type { HeldPlace } from "../jobs/held-place.ts";
import { isForJob, jobFrameMost } from "../jobs/host.ts";
import { endOfExit } from "../jobs/job-end.ts";
import { decodeExit, decodeTimes, encodeTimeLeft, frame, type RunTimes, withUsage } from "../local/frames.ts";
import type { NativeJob } from "../local/native.ts";
import type { Channel } from "../peers/channel.ts";
import type { JobEnd } from "../records/ledger.ts";
import type { FileTracker } from "./file-tracker.ts";
import { decodeFrames, FrameQueue } from "./frame-queue.ts";
import { JobGroup } from "./job-group.ts";
import { type JobDescription, type JobHistory, linkMessage, noBytes, decodeUtf8 } from "./protocol.ts";

/** The move that a job takes part in, as its source or its target. */
export type MoveObserver = {
  /** Whether the job's output and exit status are dropped, because another copy may report them. */
  mutes: () => boolean;
  restored?: () => void;
  homeMessage: (type: number, payload: Uint8Array) => void;
  ended: (reason: string) => void;
};

export type HostedJobOptions = {
  description: JobDescription;
  history: JobHistory;
  place: HeldPlace;
  /** Whether it counts as a remote job on this node. */
  guest: boolean;
};

const inodeCount = 4;

/** A migratable job on this node: its processes in mexecd, and its link to the home node. */
export class HostedJob {
  readonly description: JobDescription;
  readonly guest: boolean;
  readonly place: HeldPlace;
  /** Resolves when the job runs here or has ended. */
  readonly running: Promise<void>;
  /** Resolves when it has ended or left. */
  readonly ended: Promise<void>;
  move: MoveObserver | undefined;
  /** It is set while this node keeps the record of a detached job. */
  detached: DetachedJob | undefined;
  /** How it has ended here. */
  result: JobEnd | undefined;
  times: RunTimes | undefined;
  /** The greatest memory that has been measured here. */
  peakBytes = 0;
  /** Why the last attempt to move it failed. */
  failure: string | undefined;
  /** How long its move to this node took, and the time before which it is not balanced again (performance.now). */
  lastMoveMs: number | undefined;
  restsUntilMs = 0;
  group: JobGroup | undefined;
  /** It must be ready before the job runs. A job on the head has none. */
  tracker: FileTracker | undefined;
  pipes: readonly string[] = [];
  /** Of its init process; 0 until it runs. */
  pid = 0;
  /** The ID from which its new processes are counted on this node. */
  firstPid = 0;
  readonly #history: JobHistory;
  readonly #running = Promise.withResolvers<void>();
  readonly #ended = Promise.withResolvers<void>();
  #native: NativeJob | undefined;
  #home: Channel | undefined;
  #queue: FrameQueue | undefined;
  #onSnapshot: ((snapshot: Uint8Array) => void) | undefined;
  #deadlineMs: number | undefined;
  #cpuBefore = 0;
  #isOver = false;

  constructor({ description, history, place, guest }: HostedJobOptions) {
    this.description = description;
    this.#history = history;
    this.place = place;
    this.guest = guest;
    this.running = this.#running.promise;
    this.ended = this.#ended.promise;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get history(): JobHistory {
    const here = Math.max(0, (this.group?.cpuSeconds() ?? 0) - this.#cpuBefore);
    return { ...this.#history, cpuSeconds: this.#history.cpuSeconds + here };
  }

  /** Creates the processes. */
  start(create: (listener: (type: number, payload: Buffer) => void) => NativeJob): void {
    this.#native = create((type, payload) => this.#fromNative(type, payload));
    this.#sendTimeLeft();
  }

  /** What is left of its `--timeout`. */
  get timeLeftMs(): number | undefined {
    return this.#deadlineMs === undefined ? undefined : this.#deadlineMs - bootClockMs();
  }

  /** Makes mexecd stop the job at this time of `bootClockMs`. */
  setDeadline(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs;
    this.#sendTimeLeft();
  }

  /** Creates the processes when the tracker is ready. Input and signals wait until then. */
  async startTracked(tracker: FileTracker, create: Parameters<HostedJob["start"]>[0]): Promise<void> {
    const queue = new FrameQueue();
    this.#queue = queue;
    this.tracker = tracker;
    await tracker.ready;
    if (this.#isOver) return;
    this.#queue = undefined;
    this.start(create);
    queue.flush((type, payload) => this.send(type, payload));
  }

  /** Connects the job's streams to its home node. The job is killed if the channel closes. */
  attach(home: Channel): void {
    this.#home = home;
    home.onMessage = (type, payload) => {
      if (isForJob(type)) this.send(type, payload);
      else this.move?.homeMessage(type, payload);
    };
    home.onClose = (error) =>
      this.kill(`lost the connection to the job's home node${error ? `: ${error.message}` : ""}`);
  }

  sendHome(type: number, payload: Uint8Array = noBytes): void {
    this.#home?.send(type, payload);
  }

  /** Passes input, a signal or a grant to the job, or queues it while the job is held. */
  send(type: number, payload: Uint8Array): void {
    if (payload.length > jobFrameMost || this.#queue?.push(type, payload) === false)
      this.kill("the client sent more input than it was granted");
    else if (this.#queue === undefined) this.#native?.send(type, payload);
  }

  /** Stops the streams of the frozen job, and returns their state. Its earlier output has then been sent to the home node. */
  async hold(): Promise<Uint8Array> {
    const { promise, resolve } = Promise.withResolvers<Uint8Array>();
    this.#queue = new FrameQueue();
    this.#onSnapshot = resolve;
    this.#native?.send(frame.hold, noBytes);
    const snapshot = await Promise.race([promise, this.ended]);
    if (snapshot === undefined || snapshot.length === 0)
      throw new Error("it has exited, or one of its standard streams is a pipe larger than 1 MiB");
    return snapshot;
  }

  /** The frames that have arrived since `hold`. */
  queued(): Uint8Array {
    return this.#queue?.encode() ?? noBytes;
  }

  /** Lets the job continue here. `queued`: frames from the source, for a job that has been restored. */
  resume(queued: Uint8Array = noBytes): void {
    const queue = this.#queue;
    this.#queue = undefined;
    this.#native?.send(frame.resume, noBytes);
    const deliver = (type: number, payload: Uint8Array): void => {
      if (isForJob(type)) this.send(type, payload);
    };
    decodeFrames(queued, deliver);
    queue?.flush(deliver);
    this.sendHome(linkMessage.active);
    this.group?.thaw();
  }

  /** Kills all its processes. The home node gets the reason instead of an exit status. */
  kill(reason: string): void {
    this.#native?.kill();
    this.#detach()?.destroy(reason);
    this.#end(reason);
  }

  #sendTimeLeft(): void {
    const { timeLeftMs } = this;
    if (timeLeftMs !== undefined) this.#native?.send(frame.limitTime, encodeTimeLeft(timeLeftMs));
  }

  #fromNative(type: number, payload: Buffer): void {
    if (this.#isOver) return;
    if (type === frame.located) {
      this.pipes = Array.from({ length: inodeCount }, (_, index) => `${payload.readBigUInt64LE(8 * index)}`);
      this.group = new JobGroup(payload.toString("utf8", 8 * inodeCount));
      this.#cpuBefore = this.group.cpuSeconds();
    } else if (type === frame.running) {
      this.pid = payload.readUInt32LE(0);
      this.tracker?.follow(this.pid);
      this.#running.resolve();
    } else if (type === frame.snapshot) this.#onSnapshot?.(Buffer.from(payload));
    else if (type === frame.restored) this.move?.restored?.();
    else if (type === frame.lost) this.kill(decodeUtf8(payload));
    else if (type === frame.exit) {
      const { cpuSeconds } = this.#history;
      this.#forward(type, withUsage(payload, { cpuSeconds, peakBytes: this.peakBytes }));
    } else this.#forward(type, payload);
  }

  #forward(type: number, payload: Buffer): void {
    const muted = this.move?.mutes() === true;
    if (!muted) this.sendHome(type, payload);
    if (type === frame.stderr) this.detached?.notice(decodeUtf8(payload));
    if (type === frame.times && !muted) this.times = decodeTimes(payload);
    if (type === frame.exit && !muted) this.result = endOfExit(decodeExit(payload));
    if (type !== frame.exit && type !== frame.error) return;
    const reason = type === frame.error ? decodeUtf8(payload) : "the job has ended";
    if (muted) this.#detach()?.destroy(reason);
    else this.#detach()?.end();
    this.#end(reason);
  }

  #detach(): Channel | undefined {
    const home = this.#home;
    this.#home = undefined;
    if (home !== undefined) home.onClose = undefined;
    return home;
  }

  #end(reason: string): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.result ??= { outcome: "lost", reason };
    this.tracker?.stop();
    this.place.end();
    this.#running.resolve();
    this.#ended.resolve();
    this.move?.ended(reason);
  }
}
