import {
  type FoundJob,
  jobRecordLimits,
  type JobQuery,
  kindOf,
  rankOf,
  type RecordedJob,
  recordOf,
  shiftTimes,
  shownTo,
} from "../../../common/job-records.ts";
import type { Member } from "../../../common/membership.ts";
import { parseJson } from "../../../common/parse-json.ts";
import { serial } from "../../lib/serial.ts";
import type { Peers } from "../peers/channel.ts";
import { askMember, reply } from "../peers/question.ts";
import type { AskHead } from "../../interface.ts";
import { isHeld, type JobLedger } from "./ledger.ts";

export type SearchDeps = {
  node: () => string;
  ledger: JobLedger;
  peers: Peers;
  /** Those that may be alive. */
  members: () => readonly Member[];
  askHead?: AskHead | undefined;
  /** Unix time. */
  nowMs: () => number;
  ledgerNowMs: () => number;
};

/** `heldBy` is the machine that has the job, by its own word. */
export type Found = FoundJob & { heldBy?: string | undefined };

/** `head` is `away` if the records on the head could not be read, and `none` if this agent has no head. */
export type SearchResult = { jobs: Map<string, Found>; head: "read" | "away" | "none"; silent: string[] };

/** `unreported` adds the user's jobs that no `mps --wait` has returned. `reported` has the IDs of those that one has returned now. */
type Question = JobQuery & { unsentOnly: boolean; unreported?: boolean; reported?: readonly string[] };

const headLimitMs = 5000;

/** Finds the records of jobs on the head and in the ledgers of the members. It returns only what the asking user may see. */
export class RecordSearch {
  readonly #deps: SearchDeps;
  /** Long responses are read one at a time, so that many clients cannot fill the memory or overload the head. */
  readonly #oneAtATime = serial();

  constructor(deps: SearchDeps) {
    this.#deps = deps;
    deps.peers.handle("records", (channel, hello) =>
      reply(channel, JSON.stringify(this.#here(JSON.parse(Buffer.from(hello).toString()) as Question))),
    );
  }

  /** Returns the latest records of a kind. The members come before the head, so that a record that is being delivered is in one of the responses. */
  list(query: JobQuery): Promise<SearchResult> {
    return this.#oneAtATime(async () => {
      const hasHead = this.#deps.askHead !== undefined;
      const result = await this.#fromMembers({ ...query, unsentOnly: hasHead }, this.#deps.members());
      await this.#addFromHead(query, result);
      if (result.head !== "away") return result;
      return {
        ...(await this.#fromMembers({ ...query, unsentOnly: false }, this.#deps.members())),
        head: "away",
      };
    });
  }

  /**
   * Returns the records with these IDs. `earlier` has what is known of them, so that only their machines need to be asked.
   * The head is asked only for jobs that no machine holds.
   */
  async find(
    uid: number,
    ids: readonly string[],
    earlier?: ReadonlyMap<string, Found>,
  ): Promise<SearchResult> {
    const known = ids.map((id) => earlier?.get(id));
    const names = new Set(
      known.flatMap((job) => (job === undefined ? [] : (job.heldBy ?? [job.home, ...job.nodes]))),
    );
    const asked = this.#deps.members().filter(({ name }) => names.has(name) || known.includes(undefined));
    const result = await this.#fromMembers({ uid, ids, unsentOnly: false }, asked);
    const rest = ids.filter((id) => result.jobs.get(id)?.heldBy === undefined);
    if (rest.length > 0) await this.#addFromHead({ uid, ids: rest }, result);
    return result;
  }

  /** Returns a user's detached jobs whose results no `mps --wait` has returned. Only their home nodes know that. */
  async unreported(uid: number): Promise<Map<string, Found>> {
    const question = { uid, ids: [], unsentOnly: false, unreported: true };
    return (await this.#fromMembers(question, this.#deps.members())).jobs;
  }

  async setReported(uid: number, jobs: readonly Found[]): Promise<void> {
    const homes = new Set(jobs.map(({ home }) => home));
    const asked = this.#deps.members().filter(({ name }) => homes.has(name) || name === this.#deps.node());
    await this.#fromMembers({ uid, ids: [], unsentOnly: false, reported: jobs.map(({ id }) => id) }, asked);
  }

  async #fromMembers(question: Question, members: readonly Member[]): Promise<SearchResult> {
    const { node, peers } = this.#deps;
    const result: SearchResult = { jobs: new Map(), head: "none", silent: [] };
    await Promise.all(
      members.map(async (member) => {
        const jobs =
          member.name === node()
            ? this.#here(question)
            : parseJson((await askMember(peers, member, "records", question)) ?? "");
        if (Array.isArray(jobs) && jobs.every(isFound)) merge(result.jobs, jobs, question.uid);
        else result.silent.push(member.name);
      }),
    );
    return result;
  }

  async #addFromHead(query: JobQuery, result: SearchResult): Promise<void> {
    if (this.#deps.askHead === undefined) return;
    const response = await this.#deps.askHead({ query }, headLimitMs).catch(() => undefined);
    result.head = response === undefined ? "away" : "read";
    merge(result.jobs, response?.found ?? [], query.uid);
  }

  #here(question: Question): Found[] {
    const { ledger, node, nowMs, ledgerNowMs } = this.#deps;
    const { uid, unsentOnly, unreported, reported = [] } = question;
    ledger.setReported(uid, reported);
    const ids = new Set(unreported === true ? ledger.unreported(uid) : "ids" in question ? question.ids : []);
    const entries = ledger.entries().filter(({ job, isSent }) => {
      if (isSent && unsentOnly && !isHeld(job)) return false;
      return "ids" in question
        ? ids.has(job.id)
        : kindOf(job) === question.kind && (question.all || job.uid === uid);
    });
    const offsetMs = nowMs() - ledgerNowMs();
    return entries.slice("ids" in question ? 0 : -jobRecordLimits.found[question.kind]).map(({ job }) =>
      Object.assign(shownTo(uid, shiftTimes(recordOf(job), offsetMs)), {
        rank: rankOf(job),
        heldBy: isHeld(job) ? node() : undefined,
      }),
    );
  }
}

/** Returns a record with only the fields that users see. */
export function plainRecord({ rank: _rank, heldBy: _heldBy, ...job }: Found): RecordedJob {
  return job;
}

/** The head's record wins among equal ranks, unless a machine still holds the job: that job is not lost. */
function merge(jobs: Map<string, Found>, added: readonly Found[], uid: number): void {
  for (const job of added) {
    const { rank = -1, heldBy } = jobs.get(job.id) ?? {};
    if (job.rank > rank || (job.rank === rank && heldBy === undefined)) jobs.set(job.id, shownTo(uid, job));
  }
}

function isFound(value: unknown): value is Found {
  const job = (value ?? {}) as Record<string, unknown>;
  const isText = (field: unknown): boolean => typeof field === "string";
  return (
    ["id", "user", "directory", "home", "state"].every((name) => isText(job[name])) &&
    ["uid", "rank", "submittedAtMs", "cpuSeconds", "peakMemoryBytes"].every(
      (name) => typeof job[name] === "number",
    ) &&
    [job["command"], job["nodes"]].every((list) => Array.isArray(list) && list.every(isText))
  );
}
