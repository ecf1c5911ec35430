import { escapeControls } from "../../common/escape-controls.ts";
import { foldNames } from "../../common/fold-names.ts";
import type { Member } from "../../common/membership.ts";
import { parseJson } from "../../common/parse-json.ts";
import { isMigratableId, type JobRecord } from "./job-record.ts";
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

/** mps and mkill, on the machine whose user asks and on the nodes that are asked. */
export class JobListing {
  readonly #deps: ListingDeps;

  constructor(deps: ListingDeps) {
    this.#deps = deps;
    deps.peers.handle("jobs", (channel) => void this.#answerJobs(channel));
    deps.peers.handle("kill", (channel, hello) => this.#answerKill(channel, hello));
  }

  async list(connection: LocalConnection, request: LocalRequest): Promise<void> {
    const { node, members, allMembers, nowMs } = this.#deps;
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
    const silent: string[] = [];
    const lists = await Promise.all(
      asked.map(async (member) => {
        if (member.name === node()) return await this.#here();
        const answer = recordsOf(await askMember(this.#deps.peers, member, "jobs", {}));
        if (answer === undefined) silent.push(member.name);
        return answer ?? [];
      }),
    );
    const jobs = withoutDuplicates(lists.flat()).flatMap((job) => shownTo(uid, request["all"] === true, job));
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

  async kill(connection: LocalConnection, request: LocalRequest): Promise<void> {
    const { node, members } = this.#deps;
    const { uid } = connection.caller;
    const job = stringOrEmpty(request["job"]);
    const deps = /^(?<name>.+):(?<number>\d{1,15})$/.exec(job)?.groups;
    const signal = typeof request["signal"] === "number" ? request["signal"] : 0;
    const member = members().find(({ name }) => name === deps?.["name"]);
    const number = Number(deps?.["number"]);
    let refusal: string | undefined;
    if (member === undefined && !isMigratableId(job)) refusal = `job ${job} not found on any reachable node`;
    else if (!Number.isInteger(signal) || signal < 1 || signal > 64)
      refusal = `invalid signal ${signal}: expected 1 to 64`;
    else if (member === undefined || isMigratableId(job))
      refusal = await this.#deps.migration.load().signal(job, signal, uid);
    else if (member.name === node()) refusal = this.#signal(number, signal, uid);
    else
      refusal =
        (await askMember(this.#deps.peers, member, "kill", { number, signal, uid })) ??
        `${member.name} did not respond`;
    const failed = refusal !== undefined && refusal !== "";
    if (failed) connection.send(frame.note, `mkill: ${escapeControls(refusal ?? "")}\n`);
    connection.send(frame.done, Uint8Array.of(failed ? 1 : 0));
    connection.hangUp();
  }

  async #here(): Promise<JobRecord[]> {
    const { host, submitted, migration } = this.#deps;
    const hosted = await Promise.all([host.list(), migration.loaded()?.list() ?? []]);
    return [...hosted.flat(), ...submitted.list()];
  }

  #signal(number: number, signal: number, uid: number): string | undefined {
    const { host, submitted } = this.#deps;
    return (submitted.has(number) ? submitted : host).signal(number, signal, uid);
  }

  async #answerJobs(channel: Channel): Promise<void> {
    reply(channel, JSON.stringify(await this.#here()));
  }

  #answerKill(channel: Channel, bytes: Uint8Array): void {
    const hello = JSON.parse(Buffer.from(bytes).toString()) as Record<string, unknown>;
    const refusal = this.#signal(Number(hello["number"]), Number(hello["signal"]), Number(hello["uid"]));
    reply(channel, refusal ?? "");
  }
}

function stringOrEmpty(value: unknown): string {
  return typeof value === "string" ? value : "";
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
    ["string", "undefined"].includes(typeof fields["cannotMove"]) &&
    Array.isArray(fields["command"]) &&
    fields["command"].every((word) => typeof word === "string")
  );
}

/** During a handover both nodes list the job. The target has counted the move. */
function withoutDuplicates(jobs: readonly JobRecord[]): JobRecord[] {
  const byId = new Map<string, JobRecord>();
  for (const job of jobs) if ((job.moves ?? 0) >= (byId.get(job.id)?.moves ?? 0)) byId.set(job.id, job);
  return [...byId.values()];
}

/** What a user may see of a job: of others' the program's name, when everybody's are asked for. */
function shownTo(uid: number, all: boolean, job: JobRecord): JobRecord[] {
  if (uid === 0 || job.uid === uid) return all || job.uid === uid ? [job] : [];
  // The reason may name files.
  const { cannotMove: _, ...shown } = job;
  return all ? [{ ...shown, command: [(job.command[0] ?? "").split("/").at(-1) ?? ""] }] : [];
}
