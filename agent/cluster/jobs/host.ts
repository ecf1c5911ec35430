import type { JobReport } from "../../../common/job-records.ts";
import type { Member } from "../../../common/membership.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { type Caller, frame, FrameError, twoTexts } from "../local/frames.ts";
import type { Native } from "../local/native.ts";
import type { Channel } from "../peers/channel.ts";
import { keyOfTicket } from "../records/ledger.ts";
import type { DetachedDeps, DetachedFacts } from "./detached-job.ts";
import { type FrameListener, type HostedOptions, HostedProcess } from "./hosted-process.ts";
import type { HeldPlace, PlaceClaim } from "./held-place.ts";
import { type JobFacts, type JobHello, parseJobFacts, parseJobHello } from "./job-hello.ts";
import { noPlaceCode } from "./job-loss.ts";
import type { JobRecord } from "./job-record.ts";
import { decodeProcessSpec, peeksInput, type ProcessSpec } from "./process-spec.ts";

export type Owner = Omit<Caller, "pid">;

export type HostDeps = DetachedDeps & {
  native: () => Native | undefined;
  /** The place promised to a job that has come from a member; undefined: there is none (any more). */
  claim: (reservation: number, from: number) => HeldPlace | undefined;
  /** Takes a place for a job that has outlived the previous agent. */
  hold: (claim: PlaceClaim) => HeldPlace;
  /** Why jobs of this user are not run here; undefined: they are. */
  refusal: (uid: number) => string | undefined;
  onJobStart?: ((uid: number) => void) | undefined;
  userName: (uid: number) => string;
  /** Unix time. */
  nowMs: () => number;
  say: (line: string) => void;
};

/** A job that is to start here. `home` is the name of its home node. */
type NewJob = {
  owner: Owner;
  spec: ProcessSpec;
  bytes: Uint8Array;
  home: string;
  facts: JobFacts | undefined;
};

/** A job that a member has sent; `over`: it has ended. */
type Arrived = Pick<NewJob, "spec" | "bytes" | "facts"> & { hello: JobHello; from: Member; over: () => void };

/** A restarted agent reads these values of a detached job besides its record. A migratable one has no `stream` in mexecd, and does not survive. */
type Resume = { detached?: DetachedFacts; stream?: number; claim?: PlaceClaim };

/** A node resets the channel of a detached job with this reason if it has had the job before. Its home node then asks about it. */
export const arrivedBefore = "the job has arrived before";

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
  readonly #running = new Set<HostedProcess>();
  /** Each ends a job that somebody else has sent. */
  readonly #guests = new Set<(reason: string) => void>();
  #last = 0;

  constructor(deps: HostDeps) {
    this.#deps = deps;
  }

  get count(): number {
    return this.#running.size;
  }

  /** A channel of kind `job`: the process is its first message. */
  take(channel: Channel, bytes: Uint8Array, from: Member): void {
    const hello = parseJobHello(bytes);
    let job: HostedProcess | undefined;
    let facts: JobFacts | undefined;
    let detached = false;
    const end = (reason: string): void => {
      channel.destroy(reason);
      job?.kill(reason);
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
      if (type === frame.request) facts = parseJobFacts(payload);
      if (type !== frame.process) return;
      try {
        const spec = decodeProcessSpec(payload);
        detached = spec.detached;
        job = this.#begin(channel, { hello, from, spec, bytes: payload, facts, over });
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

  #begin(channel: Channel, { hello, from, over, ...job }: Arrived): HostedProcess | undefined {
    const { owner, reservation } = hello;
    const refusal = this.#deps.refusal(owner.uid) ?? groupRefusal(owner);
    if (refusal !== undefined) {
      this.#deps.say(`rejected a job of user ${owner.uid} from ${from.name}: ${refusal}`);
      channel.send(frame.error, Buffer.from(refusal));
      channel.end();
      return undefined;
    }
    const { ledger, claim } = this.#deps;
    const key = keyOfTicket(job.facts?.ticket);
    const hasArrived = key !== undefined && ledger.arrivals.has(key);
    const place = claim(reservation, from.id);
    // The file system may have filled up since the reservation. The next request for one then gets the reason.
    if (place === undefined || hasArrived || (key !== undefined && !ledger.canAdopt())) {
      place?.end();
      channel.destroy(hasArrived ? arrivedBefore : noPlaceCode);
      return undefined;
    }
    if (key !== undefined) ledger.arrivals.admit(key);
    return this.start(
      { ...job, owner: withAllowedGroups(owner), home: from.name },
      place,
      (type, payload) => {
        if (key !== undefined) ledger.arrivals.settle(key, type !== frame.error);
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
      },
    );
  }

  /**
   * Starts a process. `listener` gets its frames, `started` first; the last is `exit`, `error` where it came to nothing, or `lost`.
   */
  start(
    { owner, spec, bytes, home, facts }: NewJob,
    place: HeldPlace | undefined,
    listener: FrameListener,
  ): HostedProcess | undefined {
    const node = this.#deps.node();
    const native = this.#deps.native();
    if (native === undefined) {
      place?.end();
      listener(frame.error, Buffer.from(`${node} cannot start jobs: mexecd is not running`));
      return undefined;
    }
    const id = facts?.id ?? `${node}:${(this.#last += 1)}`;
    const { uid } = owner;
    const { command, output = "/dev/null" } = spec;
    if (!spec.detached)
      listener(
        frame.started,
        Buffer.concat([twoTexts(id, node), Buffer.from(peeksInput(bytes) ? "peek" : "")]),
      );
    const job = this.#add({
      record: { id, home, uid, user: this.#deps.userName(uid), command },
      startedMs: bootClockMs(),
      place,
      detached: spec.detached ? { facts: { id, owner, output }, ticket: facts?.ticket } : undefined,
      listener,
    });
    job.attach((onFrame) => native.spawn(owner, bytes, onFrame));
    if (facts?.timeoutMs !== undefined) job.limitTime(facts.timeoutMs);
    this.#deps.onJobStart?.(uid);
    return job;
  }

  /** Takes over a detached job of the previous agent. Returns false if the record is of another kind of job. */
  recover({ id, home, uid, user, command, startedAtMs = 0 }: Readonly<JobReport>, resume: unknown): boolean {
    const { detached, stream, claim } = (resume ?? {}) as Resume;
    if (detached === undefined) return false;
    const place = claim && this.#deps.hold(claim);
    void this.#deps.whenReady().then((native) => {
      const end = (reason: string): void => job.kill(reason);
      const job = this.#add({
        record: { id, home, uid, user, command },
        startedMs: startedAtMs,
        place,
        detached: { facts: detached },
        listener: (type) => void (type !== frame.started && this.#guests.delete(end)),
      });
      this.#guests.add(end);
      return job.attach((onFrame) => native.adopt(stream, onFrame), "the agent was restarted");
    });
    return true;
  }

  /** Everything that runs here, with what it has used. */
  async list(): Promise<JobRecord[]> {
    return await Promise.all(
      [...this.#running].map(async (job) => {
        const { record, startedMs } = job.options;
        const used = await job.usage();
        const startedAtMs = Math.round(this.#deps.nowMs() - (bootClockMs() - startedMs));
        const { id, ...rest } = record;
        return { id, node: this.#deps.node(), ...rest, state: "running", startedAtMs, ...used };
      }),
    );
  }

  /** Sends a signal to a job. Returns why not, or undefined. */
  signal(id: string, signal: number, uid: number): string | undefined {
    const job = this.#running.values().find(({ options }) => options.record.id === id);
    if (job === undefined) return `job ${id} not found`;
    const { record } = job.options;
    if (uid !== 0 && record.uid !== uid) return `job ${id} belongs to another user (${record.user})`;
    job.signal(signal);
    return undefined;
  }

  #add(options: Omit<HostedOptions, "onEnd">): HostedProcess {
    const job = new HostedProcess(this.#deps, { ...options, onEnd: () => void this.#running.delete(job) });
    this.#running.add(job);
    return job;
  }
}
