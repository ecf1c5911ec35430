import { messageOf } from "../../../common/errors.ts";
import type { Member } from "../../../common/membership.ts";
import { parseJson } from "../../../common/parse-json.ts";
import { frame, FrameError, twoTexts } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { answer, type LocalRequest, refuse } from "../local/server.ts";
import type { Peers } from "../peers/channel.ts";
import { outlastsAbsence } from "../placement/request.ts";
import {
  abortOnClose,
  awaitNodes,
  type Client,
  explain,
  type FollowedJob,
  followJob,
  needsPlace,
  releasePlace,
  refuseOnFailure,
  placementRequest,
} from "./client.ts";
import type { JobHost } from "./host.ts";
import { isAccepted } from "./job-state.ts";
import { localesOf, localeWarning } from "./locales.ts";
import { MemberRangeError } from "./member-range.ts";
import type { LazyMigration } from "./migration.ts";
import type { Placer } from "./placer.ts";
import { decodeProcessSpec, type ProcessSpec, withVariable } from "./process-spec.ts";
import type { JobListener, JobPort } from "./job-port.ts";
import { factsOf, type JobWords, type Place, sendJob, type StartedPlace } from "./sending.ts";
import { scriptName } from "./script-name.ts";
import { type Selection, selectMembers } from "./selection.ts";
import { parseRunRequest, type RunRequest } from "./run-request.ts";
import type { SubmittedJob } from "./submitted-job.ts";
import type { SubmittedJobs } from "./submitted.ts";
import { tiesOf } from "./ties.ts";

export type HomeDeps = {
  /** Our own name. */
  node: () => string;
  host: JobHost;
  peers: Peers;
  place: Placer;
  /** What a job of this command took at most, of which its user had not said what it needs. */
  learn: (uid: number, command: string, peakMiB: number) => void;
  members: () => readonly Member[];
  /** Includes the members that are down. */
  allMembers: () => readonly Member[];
  /** Returns true if other nodes may have this directory too. */
  isShared: (directory: string) => boolean;
  submitted: SubmittedJobs;
  migration: LazyMigration;
};

/** How often a place that was gone when the job came is looked for again. */
const placesTried = 3;

/** Handles jobs submitted on this machine: selects a node, sends the job there and relays its output. */
export class JobHome {
  readonly #deps: HomeDeps;

  constructor(deps: HomeDeps) {
    this.#deps = deps;
  }

  /** A connection of mexec whose first frame is this request; the process is its next. */
  run(
    connection: LocalConnection,
    words: LocalRequest,
    all: (client: Client, request: RunRequest, selection: Selection, job: JobWords) => void,
  ): void {
    const parsed = parseRunRequest(words);
    if ("errors" in parsed) {
      refuse(connection, `invalid request: ${parsed.errors.join("; ")}`);
      return;
    }
    const selection = this.#select(connection, parsed);
    if (selection === undefined) return;
    const { architecture, note } = selection;
    const tied = tiesOf(words, parsed, selection, { connection, home: this.#deps.node() });
    if ("refusal" in tied) {
      refuse(connection, tied.refusal);
      return;
    }
    const locales = localesOf(words, connection.caller);
    if (locales !== undefined && (parsed.nodes !== undefined || !selection.runsAtHome))
      locales.warn = (difference, node) => connection.send(frame.warning, localeWarning(difference, node));
    const request: RunRequest = { ...parsed, architecture, ...tied, ...(locales && { locales }) };
    if (note !== undefined) connection.send(frame.note, `mexec: ${note}\n`);
    connection.onFrame = (type, bytes) => {
      if (type !== frame.process) return;
      // One job for a connection: of a second nobody would see the end of its user.
      connection.onFrame = () => undefined;
      try {
        const spec = decodeProcessSpec(bytes);
        const client = { connection, signal: abortOnClose(connection) };
        const job = this.#register(client, request, spec, bytes);
        if (job === undefined) return;
        const submit = async (): Promise<void> => {
          // The job of a client that has connected again may be on its way to a node, or have been stopped.
          if (job.submitted.state.is !== "waiting" && !(await needsPlace(client, job.submitted))) return;
          if (request.all) all(client, request, selection, job);
          else if (request.migratable)
            await this.#deps.migration.load().submit(client, request, selection, job);
          else await this.#submit(client, request, selection, job);
        };
        void answer(submit, connection, words);
      } catch (error) {
        if (!(error instanceof FrameError)) throw error;
        refuse(connection, error.message);
      }
    };
  }

  /** Sends a job to the place that it got. Undefined: the listener has been told that it is lost. */
  async start(place: StartedPlace, job: JobWords, listener: JobListener): Promise<JobPort | undefined> {
    const { host, node } = this.#deps;
    const { owner, spec, bytes } = job;
    if (place.kind === "home")
      return host.start(
        { owner, spec, bytes, home: node(), facts: factsOf(job) },
        place.place,
        (type, payload) => {
          if (type === frame.lost)
            listener.lost({ code: "broken", message: Buffer.from(payload).toString() });
          else listener.frame(type, payload);
        },
      );
    try {
      return await sendJob(this.#deps.peers, place, job, listener);
    } catch (error) {
      place.end();
      listener.lost({ code: "unreachable", message: messageOf(error) });
      return undefined;
    }
  }

  /** Gives the job its ID and its ticket. Returns undefined if the job needs no placement, after it has answered the client. */
  #register(client: Client, request: RunRequest, spec: ProcessSpec, bytes: Uint8Array): JobWords | undefined {
    const { submitted } = this.#deps;
    const { connection } = client;
    const { verbose, terminal, timeoutMs, partOf } = request;
    const { command, directory, detached, output } = spec;
    const words = { owner: connection.caller, spec, bytes, timeoutMs };
    if (request.recipe || request.why)
      return { ...words, submitted: submitted.untracked(connection, partOf) };
    const known = request.resumes === true ? submitted.resume(connection) : undefined;
    if (request.resumes === true && detached && known === undefined) {
      // The job has been handed to a node or has ended, and must not run twice. Without a record, only its output can show the loss.
      if (request.id === undefined || submitted.hasRecord(request.id))
        connection.send(frame.done, Uint8Array.of(0));
      else connection.send(frame.error, `the agent on ${this.#deps.node()} has lost its record`);
      connection.hangUp();
      return undefined;
    }
    const kind = request.task === true ? "part" : detached ? "detached" : "attached";
    const submission = { command, directory, isInBackground: detached, ...(kind === "part" && { partOf }) };
    const job =
      known ?? submitted.create(connection, { ...submission, kind, signalsJob: request.signalsJob });
    if (job === undefined) return undefined;
    request.ticket = job.ticket;
    submitted.attach(job, client, verbose || terminal, output);
    if (job.state.is !== "here")
      return { ...words, bytes: withVariable(bytes, `MEXEC_JOB=${job.origin.recordId}`), submitted: job };
    // The previous agent has chosen this machine, and was killed before the client learned of it.
    this.#goHome(connection, job, undefined, "");
    return undefined;
  }

  /** Returns undefined after it has refused the request. */
  #select(connection: LocalConnection, request: RunRequest): Selection | undefined {
    const { node, members, allMembers } = this.#deps;
    try {
      // An agent that has just restarted does not know yet which members are alive.
      const live = request.resumes === true && request.detach ? allMembers() : members();
      return selectMembers(request, { home: node(), live, all: allMembers() });
    } catch (error) {
      if (!(error instanceof MemberRangeError)) throw error;
      refuse(connection, error.message);
      return undefined;
    }
  }

  async #submit(
    client: Client,
    request: RunRequest,
    { names, runsAtHome }: Selection,
    job: JobWords,
  ): Promise<void> {
    const { isShared, node } = this.#deps;
    const { directory, command } = job.spec;
    const { connection, signal } = client;
    // The machines that a list avoids are no choice of the user.
    const mayStay = (names === null || (request.task === true && request.nodes === undefined)) && runsAtHome;
    if (mayStay && !request.best && !isShared(directory)) {
      await this.#stay(client, request, job.submitted, `${directory} is not shared with other nodes`);
      return;
    }
    const wanted = placementRequest(request, names, job.owner.uid);
    const name = request.command ?? scriptName(command, directory);
    const learning: JobWords = {
      ...job,
      ended: (peakMiB) => this.#deps.learn(job.owner.uid, name, peakMiB),
    };
    for (let tried = 1; ; tried += 1) {
      const options = {
        signal,
        command: name,
        directory: { path: directory, required: request.nodes === undefined && runsAtHome && !request.best },
      };
      const place = await refuseOnFailure(this.#deps.place(wanted, options), client);
      if (place === undefined) return;
      if (signal.aborted) {
        releasePlace(place);
        return;
      }
      // Without --memory or --cores, only a guess of the job's size can have excluded the home node.
      const fallsBack = request.recipe || (mayStay && !declaresSize(request));
      if (
        place.kind === "nowhere" &&
        place.ahead === undefined &&
        fallsBack &&
        !outlastsAbsence(wanted, place)
      ) {
        if (request.recipe) return this.#goHome(connection, job.submitted, place, place.message);
        return await this.#stay(client, request, job.submitted, place.message);
      }
      if (request.why) return explain(connection, request, place, node());
      if (place.kind === "nowhere") {
        if (await awaitNodes(client, job.submitted, wanted, place)) continue;
        return;
      }
      if (place.kind === "home") {
        // A list reports only the reasons that keep its tasks from other nodes.
        const best = request.task === true ? "" : `${node()} is the best node for this job`;
        this.#goHome(connection, job.submitted, place, place.reason ?? best);
        return;
      }
      const followed: FollowedJob = {
        node: place.name,
        place,
        start: (listener) => this.start(place, learning, listener),
        isLastTry: tried >= placesTried,
        retries: request.retries === true,
      };
      if ((await followJob(client, job, followed)) === "done") return;
    }
  }

  /** Runs a job at home as soon as a slot is free there. */
  async #stay(client: Client, request: RunRequest, job: SubmittedJob, reason: string): Promise<void> {
    const { connection, signal } = client;
    if (request.recipe) return this.#goHome(connection, job, undefined, reason);
    const { ties: _, ...wanted } = placementRequest(request, [this.#deps.node()], connection.caller.uid);
    for (;;) {
      const place = await refuseOnFailure(this.#deps.place(wanted, { signal }), client);
      if (place === undefined) return;
      if (signal.aborted) return releasePlace(place);
      if (request.why) {
        const why = (width?: number): string[] => [
          `must run on the home node: ${reason}`,
          ...place.why(width),
        ];
        return explain(connection, request, { ...place, why }, this.#deps.node());
      }
      // The waiting jobs of the previous agent must not all start before this one has measured its load.
      if (place.kind !== "nowhere" || !(declaresSize(request) || isAccepted(job.state)))
        return this.#goHome(connection, job, place, reason);
      if (!(await awaitNodes(client, job, wanted, { ...place, message: `${place.message}; ${reason}` })))
        return;
    }
  }

  /** Lets the client run the job. There is no slot for it if the agent has not measured its own load yet. */
  #goHome(connection: LocalConnection, job: SubmittedJob, place: Place | undefined, reason: string): void {
    const { submitted } = this.#deps;
    const { id, kind } = job.origin;
    if (id === "") {
      // mpmake has its own slots for recipe lines at home.
      if (place !== undefined) releasePlace(place);
      connection.send(frame.home, `${reason}\0\0${place?.otherLocale ?? ""}`);
      return connection.hangUp();
    }
    submitted.runAtHome(job, place?.kind === "home" ? place.place : undefined);
    if (job.state.is !== "here") return refuse(connection, `job ${id} has ended`);
    connection.send(frame.home, twoTexts(reason, id));
    connection.onFrame = (_type, bytes) =>
      submitted.report(connection, Object(parseJson(bytes.toString())) as LocalRequest);
    // The client reports the end on this connection, unless it runs a task.
    if (kind === "part") connection.hangUp();
  }
}

function declaresSize({ memoryMiB, reservesCores }: RunRequest): boolean {
  return memoryMiB !== undefined || reservesCores === true;
}
