import type { Member } from "../../common/membership.ts";
import type { JobRecord } from "./job-record.ts";
import { type Caller, decodeExit, decodeUsage, frame, FrameError, twoTexts } from "../local/frames.ts";
import type { Native, NativeJob } from "../local/native.ts";
import type { Channel } from "../peers/channel.ts";
import { type JobHello, parseJobHello } from "./job-hello.ts";
import { decodeProcessSpec, peeksInput, type ProcessSpec } from "./process-spec.ts";

export type Owner = Omit<Caller, "pid">;

/** The place that was promised to a job; `end` is called once. */
export type HeldPlace = { usedMiB: number; end: () => void };

export type HostDeps = {
  /** This node's name. */
  node: () => string;
  native: () => Native | undefined;
  /** The place promised to a job that has come from a member; undefined: there is none (any more). */
  claim: (reservation: number, from: number) => HeldPlace | undefined;
  /** Why jobs of this user are not run here; undefined: they are. */
  refusal: (uid: number) => string | undefined;
  onJobStart?: ((uid: number) => void) | undefined;
  userName: (uid: number) => string;
  /** Unix time. */
  nowMs: () => number;
  say: (line: string) => void;
};

type Running = {
  record: Omit<JobRecord, "startedAtMs" | "cpuSeconds" | "memoryBytes">;
  /** The start by `performance.now`, so that the job's age stays right when the clock is set. */
  startedMs: number;
  job: NativeJob;
  place: HeldPlace | undefined;
  /** Waits for the answer to `askUsage`. */
  usage: ((used: { cpuSeconds: number; memoryBytes: number }) => void)[];
};

/** A job that a member has sent; `over`: it has ended. */
type Arrived = { hello: JobHello; from: Member; spec: ProcessSpec; bytes: Uint8Array; over: () => void };

/**
 * Error for an unknown or expired reservation; the sender then requests another. Peers of every release match this
 * exact text: do not change it.
 */
export const noPlace = "no place is held for this job here";

/** For setresgid(2), "as it is": mexecd's own, which is root's. */
const unchanged = 0xffff_ffff;

/** The member says what groups its user has; root's is for nobody else. */
const mayHave = (group: number): boolean => group !== 0 && group !== unchanged;

export function groupRefusal({ uid, gid }: Owner): string | undefined {
  return uid === 0 || mayHave(gid) ? undefined : `user ${uid} may not run jobs with group ${gid}`;
}

export function withAllowedGroups(owner: Owner): Owner {
  return { ...owner, groups: owner.groups.filter((group) => owner.uid === 0 || mayHave(group)) };
}

/** Frames that the other side of a job may send, once it runs. */
export const isForJob = (type: number): boolean => type >= frame.stdin && type <= frame.closed;

/** None of those is longer, in bytes. Messages can be, and mexecd ends at a frame that it takes for nonsense. */
export const jobFrameMost = 1 << 20;

/** Runs and tracks the jobs on this machine, both local and remote. */
export class JobHost {
  readonly #deps: HostDeps;
  readonly #running = new Map<number, Running>();
  /** Each ends a job that somebody else has sent. */
  readonly #guests = new Set<(reason: string) => void>();
  #last = 0;

  constructor(deps: HostDeps) {
    this.#deps = deps;
  }

  get count(): number {
    return this.#running.size;
  }

  /** Returns the number for the ID of a new job on this machine. */
  nextNumber(): number {
    this.#last += 1;
    return this.#last;
  }

  /** A channel of kind `job`: the process is its first message. */
  take(channel: Channel, bytes: Uint8Array, from: Member): void {
    const hello = parseJobHello(bytes);
    let job: NativeJob | undefined;
    let detached = false;
    const end = (reason: string): void => {
      channel.destroy(reason);
      job?.kill();
    };
    const over = (): void => void this.#guests.delete(end);
    this.#guests.add(end);
    channel.onMessage = (type, payload) => {
      if (job !== undefined) {
        if (payload.length > jobFrameMost)
          throw new FrameError(`job frame too large: ${payload.length} bytes; the limit is ${jobFrameMost}`);
        if (isForJob(type)) job.send(type, payload);
        return;
      }
      if (type !== frame.process) return;
      try {
        const spec = decodeProcessSpec(payload);
        detached = spec.detached;
        job = this.#begin(channel, { hello, from, spec, bytes: payload, over });
      } catch (error) {
        if (!(error instanceof FrameError)) throw error;
        channel.destroy(error.message);
      }
    };
    channel.onClose = () => {
      // A detached job goes on without its channel.
      if (detached && job !== undefined) return;
      over();
      job?.kill();
    };
  }

  /** Kills all remote jobs and reports the reason to their submitters. */
  endGuests(reason: string): void {
    for (const end of this.#guests) end(reason);
  }

  #begin(channel: Channel, { hello, from, spec, bytes, over }: Arrived): NativeJob | undefined {
    const { owner, reservation } = hello;
    const refusal = this.#deps.refusal(owner.uid) ?? groupRefusal(owner);
    if (refusal !== undefined) {
      this.#deps.say(`rejected a job of user ${owner.uid} from ${from.name}: ${refusal}`);
      channel.send(frame.error, Buffer.from(refusal));
      channel.end();
      return undefined;
    }
    const place = this.#deps.claim(reservation, from.id);
    if (place === undefined) {
      channel.destroy(noPlace);
      return undefined;
    }
    return this.start(withAllowedGroups(owner), spec, bytes, from.name, place, (type, payload) => {
      if (type === frame.lost) {
        over();
        // So the sender knows that the job may be restarted elsewhere.
        channel.destroy(Buffer.from(payload).toString());
        return;
      }
      channel.send(type, payload);
      if (type !== frame.exit && type !== frame.error) return;
      over();
      channel.end();
    });
  }

  /**
   * Starts a process. `listener` gets its frames, `started` first; the last is `exit`, `error` where it came to nothing, or `lost`.
   */
  start(
    owner: Owner,
    spec: ProcessSpec,
    bytes: Uint8Array,
    home: string,
    place: HeldPlace | undefined,
    listener: (type: number, payload: Uint8Array) => void,
  ): NativeJob | undefined {
    const { native, userName } = this.#deps;
    const node = this.#deps.node();
    const maker = native();
    if (maker === undefined) {
      place?.end();
      listener(frame.error, Buffer.from(`${node} cannot start jobs: mexecd is not running`));
      return undefined;
    }
    const number = this.nextNumber();
    const id = `${node}:${number}`;
    listener(
      frame.started,
      Buffer.concat([twoTexts(id, node), Buffer.from(peeksInput(bytes) ? "peek" : "")]),
    );
    const job = maker.spawn(owner, bytes, (type, payload) =>
      this.#onJobFrame(number, type, payload, listener),
    );
    const { uid } = owner;
    this.#deps.onJobStart?.(uid);
    this.#running.set(number, {
      record: {
        id,
        node,
        home,
        uid,
        user: userName(uid),
        command: [...spec.command],
        state: "running",
      },
      startedMs: performance.now(),
      job,
      place,
      usage: [],
    });
    return job;
  }

  /** Everything that runs here, with what it has used. */
  async list(): Promise<JobRecord[]> {
    return await Promise.all(
      [...this.#running].map(async ([number, running]) => {
        const { promise, resolve } = Promise.withResolvers<{ cpuSeconds: number; memoryBytes: number }>();
        running.usage.push(resolve);
        running.job.send(frame.askUsage, Buffer.alloc(0));
        const used = await promise;
        if (running.place !== undefined) running.place.usedMiB = used.memoryBytes / 2 ** 20;
        const startedAtMs = Math.round(this.#deps.nowMs() - (performance.now() - running.startedMs));
        // mkill finds the machine by the name in the ID, so that must be the current one.
        const node = this.#deps.node();
        return { ...running.record, id: `${node}:${number}`, node, startedAtMs, ...used };
      }),
    );
  }

  /** Sends a signal to a job. Returns why not, or undefined. */
  signal(number: number, signal: number, uid: number): string | undefined {
    const running = this.#running.get(number);
    const id = `${this.#deps.node()}:${number}`;
    if (running === undefined) return `job ${id} not found`;
    const { record, job } = running;
    if (uid !== 0 && record.uid !== uid) return `job ${id} belongs to another user (${record.user})`;
    job.send(frame.signal, Uint8Array.of(signal));
    return undefined;
  }

  #onJobFrame(
    number: number,
    type: number,
    payload: Buffer,
    listener: (type: number, payload: Uint8Array) => void,
  ): void {
    const running = this.#running.get(number);
    if (type === frame.usage) {
      running?.usage.shift()?.(decodeUsage(payload));
      return;
    }
    if (type === frame.exit || type === frame.error || type === frame.lost) {
      this.#running.delete(number);
      const used = type === frame.exit ? decodeExit(payload) : { cpuSeconds: 0, memoryBytes: 0 };
      for (const resolve of running?.usage ?? []) resolve(used);
      running?.place?.end();
    }
    listener(type, payload);
  }
}
