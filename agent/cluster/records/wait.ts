import { jobRecordLimits, type RecordedJob, resultText } from "../../../common/job-records.ts";
import { shorten } from "../../../common/shorten.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import type { LocalRequest } from "../local/server.ts";
import { finish, gapsIn, idsOf, jsonOf, sendNotes } from "./ended.ts";
import type { JobLedger } from "./ledger.ts";
import type { SearchResult, Found, RecordSearch } from "./search.ts";

export type WaitDeps = {
  search: Pick<RecordSearch, "list" | "find" | "unreported" | "setReported">;
  ledger: Pick<JobLedger, "unawaited" | "setAwaited">;
  sessionOf: (pid: number) => number | undefined;
  sleep: (ms: number) => Promise<unknown>;
};

/** The pause between two searches is a tenth of the time waited, within these limits. */
const pauseMs = { least: 50, most: 3000 };

/** A job that cannot be found gets this time to appear, if the head or an agent may be restarting. */
const patienceMs = 60_000;

/** Serves `mps --wait`. */
export async function waitForJobs(
  connection: LocalConnection,
  request: LocalRequest,
  deps: WaitDeps,
): Promise<void> {
  const wait = new Wait(connection, request, deps);
  const named = idsOf(request);
  const own = named.find((id) => id === request["ownJob"]);
  if (own !== undefined) return finish(connection, [`job ${own} cannot wait for itself`], 255);
  if (named.length > jobRecordLimits.keys)
    return finish(connection, [`too many jobs; the limit is ${jobRecordLimits.keys}`], 255);
  wait.repeatWith(named);
  const ids = named.length > 0 ? named : await wait.openJobs();
  const jobs = ids && (await wait.ends(ids));
  if (ids === undefined || jobs === undefined) return;
  const { uid, pid } = connection.caller;
  // Another session keeps its claim to the results of its jobs, or a script there would miss a failure.
  const ofSession = new Set(deps.ledger.unawaited(uid, deps.sessionOf(pid) ?? -1));
  deps.ledger.setAwaited(
    uid,
    ids.filter((id) => ofSession.has(id)),
  );
  await deps.search.setReported(uid, jobs);
  if (request["json"] === true) connection.send(frame.text, jsonOf(jobs));
  const failed = jobs.filter((job) => statusOf(job) !== 0);
  const [only] = jobs.length === 1 ? jobs : [];
  finish(
    connection,
    failed.map(failureText),
    only === undefined ? Math.min(1, failed.length) : statusOf(only),
  );
}

/** One client's wait. Its methods return undefined if the client has left or has got an error. */
class Wait {
  readonly #connection: LocalConnection;
  readonly #request: LocalRequest;
  readonly #deps: WaitDeps;
  #waitedMs = 0;
  /** The value of `waitedMs` when nothing was last missing. */
  #completeAtMs = 0;
  #hasNoted = false;
  #isClosed = false;

  constructor(connection: LocalConnection, request: LocalRequest, deps: WaitDeps) {
    this.#connection = connection;
    this.#request = request;
    this.#deps = deps;
    connection.onClose = () => void (this.#isClosed = true);
  }

  /** Gives the client the request for the next agent. It names the jobs, because those that end meanwhile still count. */
  repeatWith(ids: readonly string[]): void {
    this.#connection.send(
      frame.request,
      JSON.stringify({ ...this.#request, ids: ids.join(" "), isRepeated: true }),
    );
  }

  /**
   * Returns the IDs of the user's jobs that have not ended, without the one in which the client runs. The detached jobs of the client's
   * session count even if they have ended, because a script would otherwise miss an early failure. So do the failures in other sessions.
   */
  async openJobs(): Promise<string[] | undefined> {
    const { search, ledger, sessionOf } = this.#deps;
    const { uid, pid } = this.#connection.caller;
    const unreported = search.unreported(uid);
    let listed = await search.list({ uid, kind: "open", all: false });
    while (listed.head === "away" && listed.silent.length > 0) {
      if (!this.#bearWith(["cannot list your jobs"], listed) || !(await this.#pause())) return undefined;
      listed = await search.list({ uid, kind: "open", all: false });
    }
    if (listed.head === "away") sendNotes(this.#connection, gapsIn(listed));
    // A machine that has handed a job over does not know whether it has ended.
    const ids = [...listed.jobs.keys()].filter((id) => id !== this.#request["ownJob"]);
    const { jobs } = await search.find(uid, ids, listed.jobs);
    const open = ids.filter(
      (id) => listed.jobs.get(id)?.heldBy !== undefined || jobs.get(id)?.state !== "ended",
    );
    const submitted = ledger
      .unawaited(uid, sessionOf(pid) ?? -1)
      .filter((id) => id !== this.#request["ownJob"]);
    const failed = await this.#failuresAmong(await unreported);
    const awaited = [...new Set([...failed, ...submitted, ...open])];
    if (awaited.length > 0) this.repeatWith(awaited);
    return awaited;
  }

  /** Returns the IDs of the jobs that have failed. Those that have succeeded need no further search. */
  async #failuresAmong(unreported: ReadonlyMap<string, Found>): Promise<string[]> {
    const { search } = this.#deps;
    const { uid } = this.#connection.caller;
    const ids = [...unreported.keys()].slice(0, jobRecordLimits.keys);
    const { jobs } = await search.find(uid, ids, unreported);
    const ended = jobs.values().filter(({ state }) => state === "ended");
    const { succeeded = [], failed = [] } = Object.groupBy(ended, (job) =>
      statusOf(job) === 0 ? "succeeded" : "failed",
    );
    await search.setReported(uid, succeeded);
    return failed.map(({ id }) => id);
  }

  /** Returns the records of the jobs when all have ended. */
  async ends(ids: readonly string[]): Promise<Found[] | undefined> {
    const known = new Map<string, Found>();
    for (let pending = ids; pending.length > 0;) {
      const result = await this.#deps.search.find(this.#connection.caller.uid, pending, known);
      // A job that was seen before is not missing while its machine and the head are both away.
      const missing = pending.filter(
        (id) => !result.jobs.has(id) && (result.head === "read" || !known.has(id)),
      );
      for (const [id, job] of result.jobs) known.set(id, job);
      const isCertain =
        result.head !== "away" && this.#waitedMs === 0 && this.#request["isRepeated"] !== true;
      const errors = missing.map((id) => `job ${id} not found`);
      if (errors.length === 0) this.#completeAtMs = this.#waitedMs;
      else if (!this.#bearWith(errors, result, isCertain)) return undefined;
      pending = pending.filter((id) => known.get(id)?.state !== "ended");
      if (pending.length > 0 && !(await this.#pause())) return undefined;
    }
    return ids.flatMap((id) => known.get(id) ?? []);
  }

  /** Returns true if the search is worth repeating. Otherwise, it sends the errors. */
  #bearWith(errors: readonly string[], result: SearchResult, isCertain = false): boolean {
    if (isCertain || this.#waitedMs - this.#completeAtMs >= patienceMs) {
      finish(this.#connection, [...errors, ...gapsIn(result)], 255);
      return false;
    }
    if (result.head === "away" && !this.#hasNoted) {
      sendNotes(this.#connection, [`the head is away; waiting up to ${patienceMs / 1000} s for its records`]);
      this.#hasNoted = true;
    }
    return true;
  }

  /** Returns false if the client has left. */
  async #pause(): Promise<boolean> {
    const ms = Math.min(Math.max(pauseMs.least, this.#waitedMs / 10), pauseMs.most);
    this.#waitedMs += ms;
    await this.#deps.sleep(ms);
    return !this.#isClosed;
  }
}

function statusOf({ outcome, status, signal }: RecordedJob): number {
  if (outcome === "timeout") return 124;
  if (outcome === "lost") return 255;
  return signal === undefined ? (status ?? 255) : 128 + signal;
}

function failureText(job: RecordedJob): string {
  const reason = job.reason === undefined ? "" : `: ${job.reason}`;
  return `job ${job.id} (${shorten(job.command.join(" "), 60)}) failed: ${resultText(job)}${reason}`;
}
