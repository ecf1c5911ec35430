import {
  decodeExit,
  decodeTimes,
  decodeUsage,
  encodeTimeLeft,
  frame,
  type RunTimes,
  twoTexts,
  withUsage,
} from "../local/frames.ts";
import type { NativeJob } from "../local/native.ts";
import { type DetachedDeps, type DetachedFacts, DetachedJob, withoutPrefix } from "./detached-job.ts";
import type { HeldPlace } from "./held-place.ts";
import { endOfExit } from "./job-end.ts";
import type { JobRecord } from "./job-record.ts";

export type FrameListener = (type: number, payload: Uint8Array) => void;

type Usage = { cpuSeconds: number; memoryBytes: number };

export type HostedOptions = {
  record: Pick<JobRecord, "id" | "home" | "uid" | "user" | "command">;
  /** A time of `bootClockMs`, so that the job's age stays right when the clock is set. */
  startedMs: number;
  place: HeldPlace | undefined;
  /** `ticket` is absent for a job of the previous agent, and for one whose home node keeps no records. */
  detached?: { facts: DetachedFacts; ticket?: unknown } | undefined;
  /** It gets the job's frames. The last is `exit`, `error` if the job has not started, or `lost`. */
  listener: FrameListener;
  onEnd: () => void;
};

/** The status with which mexecd's child exits if it cannot enter the job's directory or open its output. */
const setupFailed = 255;

/** A job that mexecd runs on this machine, unless it is migratable. */
export class HostedProcess {
  readonly options: HostedOptions;
  readonly #deps: DetachedDeps;
  /** These wait for the answers to `askUsage`. */
  readonly #askers: ((used: Usage) => void)[] = [];
  readonly #detached: DetachedJob | undefined;
  #job: NativeJob | undefined;
  #peakBytes = 0;
  #last: Usage | undefined;
  #times: RunTimes | undefined;
  #startError = "";
  #hasStarted = false;

  constructor(deps: DetachedDeps, options: HostedOptions) {
    this.options = options;
    this.#deps = deps;
    const facts = options.detached?.facts;
    this.#detached = facts && new DetachedJob(deps, facts);
  }

  /** `create` returns undefined if mexecd does not have the job any more, which is then lost for the reason `absence`. */
  attach(
    create: (listener: (type: number, payload: Buffer) => void) => NativeJob | undefined,
    absence = "",
  ): void {
    this.#job = create((type, payload) => this.#take(type, payload));
    if (this.#job === undefined) this.#take(frame.lost, Buffer.from(absence));
  }

  send(type: number, payload: Uint8Array): void {
    this.#job?.send(type, payload);
  }

  signal(signal: number): void {
    this.send(frame.signal, Uint8Array.of(signal));
  }

  /** Makes mexecd stop the job after this time, whether an agent runs then or not. */
  limitTime(ms: number): void {
    this.send(frame.limitTime, encodeTimeLeft(ms));
  }

  kill(reason?: string): void {
    if (reason !== undefined) this.#detached?.notice(reason);
    this.#job?.kill();
  }

  async usage(): Promise<Usage> {
    if (this.#last !== undefined || this.#job === undefined)
      return this.#last ?? { cpuSeconds: 0, memoryBytes: 0 };
    const { promise, resolve } = Promise.withResolvers<Usage>();
    this.#askers.push(resolve);
    this.send(frame.askUsage, Buffer.alloc(0));
    return await promise;
  }

  #take(type: number, payload: Buffer): void {
    if (type === frame.usage) this.#measured(decodeUsage(payload));
    else if (type === frame.exit) this.#end(type, withUsage(payload, { peakBytes: this.#peakBytes }));
    else if (type === frame.error || type === frame.lost) this.#end(type, payload);
    else if (this.#detached === undefined) this.options.listener(type, payload);
    else if (type === frame.times) this.#times = decodeTimes(payload);
    else if (type === frame.note) this.#detached.notice(payload.toString());
    else if (type === frame.stderr) this.#startError += payload.toString();
    else if (type === frame.running && this.#startError === "") this.#started();
  }

  #measured(used: Usage): void {
    const { place } = this.options;
    this.#peakBytes = Math.max(this.#peakBytes, used.memoryBytes);
    if (place !== undefined) place.usedMiB = used.memoryBytes / 2 ** 20;
    this.#detached?.use({ cpuSeconds: used.cpuSeconds, peakMemoryBytes: used.memoryBytes });
    this.#askers.shift()?.(used);
  }

  /** A detached job counts as started only when it has its output file, because its client can still show an earlier error. */
  #started(): void {
    const { detached, place, record, listener } = this.options;
    const { ledger, node } = this.#deps;
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    if (ledger.adopt(detached?.ticket) !== undefined)
      ledger.remember(record.id, {
        detached: detached?.facts,
        stream: this.#job?.stream,
        claim: place?.claim,
      });
    listener(frame.started, twoTexts(record.id, node()));
  }

  #end(type: number, payload: Buffer): void {
    const exit = type === frame.exit ? decodeExit(payload) : undefined;
    const used = exit ?? { cpuSeconds: 0, memoryBytes: 0 };
    this.#last = { cpuSeconds: used.cpuSeconds, memoryBytes: used.memoryBytes };
    for (const resolve of this.#askers.splice(0)) resolve(this.#last);
    this.options.place?.end();
    if (this.#detached === undefined) return this.#finish(type, payload);
    const end = exit && endOfExit(exit);
    const error = type === frame.error ? payload.toString() : withoutPrefix(this.#startError);
    if (type === frame.error || (error !== "" && end?.status === setupFailed)) {
      this.#detached.discard();
      return this.#finish(frame.error, Buffer.from(`${this.#deps.node()}: ${error}`));
    }
    if (end !== undefined) this.#started();
    this.#detached.notice(error);
    void this.#detached
      .end(end ?? { outcome: "lost", reason: payload.toString() }, this.#times)
      .then(() => this.#finish(type, payload));
  }

  #finish(type: number, payload: Buffer): void {
    if (this.#detached !== undefined) this.#job?.forget();
    this.options.onEnd();
    this.options.listener(type, payload);
  }
}
