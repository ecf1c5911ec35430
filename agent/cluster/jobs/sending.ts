import { decodeExit, frame, FrameError } from "../local/frames.ts";
import type { Peers } from "../peers/channel.ts";
import type { Explanation } from "../placement/why.ts";
import type { HeldPlace } from "./held-place.ts";
import type { Owner } from "./host.ts";
import type { JobPort, JobListener } from "./job-port.ts";
import { encodeJobHello, type JobFacts } from "./job-hello.ts";
import { lossOf } from "./job-loss.ts";
import type { ProcessSpec } from "./process-spec.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** The result of placement. `why` returns the lines of the --why table, and `reason` says what ties the job to its home node. */
export type Place = (
  | { kind: "home"; place: HeldPlace; reason?: string; why: Explanation }
  | { kind: "node"; member: number; name: string; reservation: number; end: () => void; why: Explanation }
  | { kind: "nowhere"; message: string; ahead?: number; isAway?: boolean; why: Explanation }
) & {
  /** It is set if the last node that was left out has other locales, and describes the difference. */
  otherLocale?: string;
};

export type StartedPlace = Exclude<Place, { kind: "nowhere" }>;

/** What is to run: whose, what the agent knows of it, and all of it. `ended`: hears the most memory that it took elsewhere. */
export type JobWords = {
  owner: Owner;
  spec: ProcessSpec;
  bytes: Uint8Array;
  submitted: SubmittedJob;
  timeoutMs: number | undefined;
  ended?: (peakMiB: number) => void;
};

/** Returns what the job's node must know besides the process. */
export function factsOf({ submitted, timeoutMs }: JobWords): JobFacts | undefined {
  const { id, kind } = submitted.origin;
  if (id === "") return undefined;
  return kind === "detached" ? { id, timeoutMs, ticket: submitted.handover() } : { id, timeoutMs };
}

/** Sends a job to the node that holds a place for it. Rejects when the node cannot be reached. */
export async function sendJob(
  peers: Peers,
  place: StartedPlace & { kind: "node" },
  job: JobWords,
  listener: JobListener,
): Promise<JobPort> {
  const { owner, bytes, ended: learn } = job;
  const { uid, gid, groups } = owner;
  const hello = encodeJobHello({ reservation: place.reservation, owner: { uid, gid, groups } });
  const channel = await peers.open(place.member, "job", hello);
  let ended = false;
  channel.onMessage = (type, payload) => {
    if ((type < frame.started || type > frame.error) && type !== frame.times) return;
    ended ||= type === frame.exit || type === frame.error;
    const peakMiB = type === frame.exit ? peakOf(payload) : undefined;
    if (peakMiB !== undefined) learn?.(peakMiB);
    // The client's next job may come before the channel has closed.
    if (ended) place.end();
    listener.frame(type, payload);
    if (ended) channel.end();
  };
  channel.onClose = (error) => {
    if (ended) return;
    place.end();
    listener.lost(lossOf(place.name, error));
  };
  const facts = factsOf(job);
  if (facts !== undefined) channel.send(frame.request, Buffer.from(JSON.stringify(facts)));
  channel.send(frame.process, bytes);
  return {
    send: (type, payload) => void channel.send(type, payload),
    kill: () => channel.destroy("the client that submitted the job disconnected"),
  };
}

/** Undefined: the other node says something else than how a process ended. */
function peakOf(payload: Uint8Array): number | undefined {
  try {
    return decodeExit(Buffer.from(payload.buffer, payload.byteOffset, payload.length)).memoryBytes / 2 ** 20;
  } catch (error) {
    if (!(error instanceof FrameError)) throw error;
    return undefined;
  }
}
