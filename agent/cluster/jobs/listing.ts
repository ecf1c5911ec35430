import { escapeControls } from "../../../common/escape-controls.ts";
import { foldNames } from "../../../common/fold-names.ts";
import type { Member } from "../../../common/membership.ts";
import { parseJson } from "../../../common/parse-json.ts";
import type { JobRecord } from "./job-record.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import type { Channel, Peers } from "../peers/channel.ts";
import { askMember, reply } from "../peers/question.ts";
import type { JobHost } from "./host.ts";
import { jobTable } from "./job-table.ts";
import { MemberRangeError, namesInRange } from "./member-range.ts";
import type { LazyMigration } from "./migration.ts";
import { tableWidthOf } from "./run-request.ts";
import type { SubmittedJobs } from "./submitted.ts";

export type ListingDeps = {
  node: () => string;
  host: JobHost;
  submitted: SubmittedJobs;
  migration: LazyMigration;
  peers: Peers;
  /** Those that may be alive. */
  members: () => readonly Member[];
  /** Includes the members that are down. */
  allMembers: () => readonly Member[];
  nowMs: () => number;
};

/** Serves mps, on the machine whose user asks and on the nodes that are asked. */
export class JobListing {
  readonly #deps: ListingDeps;

  constructor(deps: ListingDeps) {
    this.#deps = deps;
    deps.peers.handle("jobs", (channel) => void this.#answerJobs(channel));
  }

  async list(connection: LocalConnection, request: LocalRequest): Promise<void> {
    const { members, allMembers, nowMs } = this.#deps;
    const { uid } = connection.caller;
    let asked = members();
    try {
      const names =
        typeof request["nodes"] === "string"
          ? new Set(namesInRange(request["nodes"], asked, allMembers()))
          : undefined;
      asked = asked.filter(({ name }) => names?.has(name) ?? true);
    } catch (error) {
      if (!(error instanceof MemberRangeError)) throw error;
      refuse(connection, error.message);
      return;
    }
    const { jobs: all, silent } = await this.collect(asked);
    const jobs = all.flatMap((job) => shownTo(uid, request["all"] === true, job));
    connection.send(
      frame.text,
      request["json"] === true
        ? `${escapeControls(JSON.stringify(jobs))}\n`
        : jobTable(jobs, nowMs(), tableWidthOf(request)),
    );
    if (silent.length > 0) connection.send(frame.note, `mps: no response from ${foldNames(silent)}\n`);
    connection.send(frame.done, Uint8Array.of(0));
    connection.hangUp();
  }

  /** Returns the jobs on these members, and the names of those that have not responded. */
  async collect(members: readonly Member[]): Promise<{ jobs: JobRecord[]; silent: string[] }> {
    const lists = await Promise.all(members.map((member) => this.jobsOf(member)));
    const silent = members.filter((_, index) => lists[index] === undefined).map(({ name }) => name);
    return { jobs: withoutDuplicates(lists.flatMap((jobs) => jobs ?? [])), silent };
  }

  async jobsOf(member: Member): Promise<JobRecord[] | undefined> {
    const { node, peers } = this.#deps;
    return member.name === node()
      ? await this.#here()
      : recordsOf(await askMember(peers, member, "jobs", {}));
  }

  async #here(): Promise<JobRecord[]> {
    const { host, submitted, migration } = this.#deps;
    const hosted = await Promise.all([host.list(), migration.loaded()?.list() ?? []]);
    return [...hosted.flat(), ...submitted.list()];
  }

  async #answerJobs(channel: Channel): Promise<void> {
    reply(channel, JSON.stringify(await this.#here()));
  }
}

/** A member's answer; undefined where it is none, as of one of another release. */
function recordsOf(answer: string | undefined): JobRecord[] | undefined {
  if (answer === undefined) return undefined;
  const value = parseJson(answer);
  return Array.isArray(value) && value.every(isRecord) ? value : undefined;
}

function isRecord(value: unknown): value is JobRecord {
  if (typeof value !== "object" || value === null) return false;
  const fields = value as Record<string, unknown>;
  return (
    ["id", "node", "home", "user"].every((name) => typeof fields[name] === "string") &&
    ["uid", "startedAtMs", "cpuSeconds", "memoryBytes"].every((name) => typeof fields[name] === "number") &&
    ["number", "undefined"].includes(typeof fields["moves"]) &&
    ["cannotMove", "waitReason"].every((name) => ["string", "undefined"].includes(typeof fields[name])) &&
    Array.isArray(fields["command"]) &&
    fields["command"].every((word) => typeof word === "string")
  );
}

/** During a handover both nodes list the job. The target has counted the move. A job of `--all` runs on several nodes. */
function withoutDuplicates(jobs: readonly JobRecord[]): JobRecord[] {
  const byId = new Map<string, JobRecord>();
  for (const job of jobs) {
    const key = job.moves === undefined ? `${job.id} ${job.node}` : job.id;
    if ((job.moves ?? 0) >= (byId.get(key)?.moves ?? 0)) byId.set(key, job);
  }
  return [...byId.values()];
}

/** What a user may see of a job: of others' the program's name, when everybody's are asked for. */
function shownTo(uid: number, all: boolean, { submitsJobs: _submits, ...job }: JobRecord): JobRecord[] {
  if (uid === 0 || job.uid === uid) return all || job.uid === uid ? [job] : [];
  // The reasons may name files.
  const { cannotMove: _cannotMove, waitReason: _waitReason, ...shown } = job;
  return all ? [{ ...shown, command: [(job.command[0] ?? "").split("/").at(-1) ?? ""] }] : [];
}
