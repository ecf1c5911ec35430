import type { Member } from "../../common/membership.ts";
import { frame, FrameError } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import type { Peers } from "../peers/channel.ts";
import type { PlacementRequest } from "../placement/request.ts";
import { type HeldPlace, type JobHost, noPlace } from "./host.ts";
import { MemberRangeError, namesInRange } from "./member-range.ts";
import { decodeProcessSpec } from "./process-spec.ts";
import {
  type JobListener,
  type JobPort,
  type JobWords,
  type Place,
  sendJob,
  type StartedPlace,
} from "./sending.ts";
import { parseRunRequest, type RunRequest } from "./run-request.ts";

/** Rejects when the signal aborts. */
export type Placer = (
  request: PlacementRequest,
  options: {
    signal: AbortSignal;
    command?: string;
    waits?: (line: string) => void;
    /** The job's working directory. `required`: never select a node that does not share it. */
    directory?: { path: string; required: boolean };
  },
) => Promise<Place>;

export type HomeDeps = {
  /** Our own name. */
  node: string;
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
  /** Keeps the place up to date with what the process has taken, and ends it when that is no more. */
  watchProcess: (pid: number, place: HeldPlace) => void;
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
    all: (request: RunRequest, names: readonly string[], job: JobWords) => void,
  ): void {
    const request = parseRunRequest(words);
    if ("faults" in request) {
      refuse(connection, `invalid request: ${request.faults.join("; ")}`);
      return;
    }
    const names = this.#names(connection, request);
    if (names === undefined) return;
    if (request.only) {
      void this.#why(connection, request, names);
      return;
    }
    connection.onFrame = (type, bytes) => {
      if (type !== frame.process) return;
      // One job for a connection: of a second nobody would see the end of its user.
      connection.onFrame = () => undefined;
      try {
        const spec = decodeProcessSpec(bytes);
        const job: JobWords = { owner: connection.caller, spec, bytes };
        if (request.all) all(request, this.#allNames(names), job);
        else void this.#submit(connection, request, names, job);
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
      return host.start(owner, spec, bytes, node, place.place, (type, payload) => {
        if (type === frame.lost) listener.lost(Buffer.from(payload).toString());
        else listener.frame(type, payload);
      });
    try {
      return await sendJob(this.#deps.peers, place, job, listener);
    } catch (error) {
      place.end();
      listener.lost(error instanceof Error ? error.message : String(error));
      return undefined;
    }
  }

  /** Names of the nodes to choose from; null: every one. Undefined: a refusal, which has been said. */
  #names(connection: LocalConnection, { nodes, exclude }: RunRequest): readonly string[] | null | undefined {
    try {
      const members = this.#deps.members();
      if (nodes === undefined && exclude.length === 0) return null;
      const names =
        nodes === undefined
          ? members.map(({ name }) => name)
          : namesInRange(nodes, members, this.#deps.allMembers());
      return names.filter((name) => !exclude.includes(name));
    } catch (error) {
      if (!(error instanceof MemberRangeError)) throw error;
      refuse(connection, error.message);
      return undefined;
    }
  }

  #allNames(names: readonly string[] | null): readonly string[] {
    return names ?? this.#deps.members().flatMap(({ role, name }) => (role === "node" ? [name] : []));
  }

  #placementRequest(request: RunRequest, names: readonly string[] | null, uid: number): PlacementRequest {
    const { cores, memoryMiB, best } = request;
    return {
      cores,
      ...(memoryMiB === undefined ? {} : { memoryMiB }),
      ...(names === null ? {} : { nodes: names }),
      best,
      uid,
      home: homeRule(request),
    };
  }

  async #why(
    connection: LocalConnection,
    request: RunRequest,
    names: readonly string[] | null,
  ): Promise<void> {
    const signal = abortOnClose(connection);
    const wanted = this.#placementRequest(request, names, connection.caller.uid);
    const place = await orRefused(this.#deps.place(wanted, { signal }), { connection, signal });
    if (place === undefined) return;
    giveBack(place);
    connection.send(frame.text, `${place.why().join("\n")}\n`);
    connection.send(frame.done, Uint8Array.of(0));
    connection.hangUp();
  }

  async #submit(
    connection: LocalConnection,
    request: RunRequest,
    names: readonly string[] | null,
    job: JobWords,
  ): Promise<void> {
    const { isShared, node } = this.#deps;
    const { directory, command } = job.spec;
    if (names === null && !request.best && !isShared(directory)) {
      goHome(connection, `${directory} is not shared with other nodes`);
      return;
    }
    const signal = abortOnClose(connection);
    const wanted = this.#placementRequest(request, names, job.owner.uid);
    const name = request.command ?? nameOf(command);
    const learning: JobWords = {
      ...job,
      ended: (peakMiB) => this.#deps.learn(job.owner.uid, name, peakMiB),
    };
    const waits = (line: string): void => connection.send(frame.note, `mexec: ${line}\n`);
    for (let tried = 1; ; tried += 1) {
      const options = {
        signal,
        command: name,
        directory: { path: directory, required: request.nodes === undefined && !request.best },
        ...(request.verbose ? { waits } : {}),
      };
      const place = await orRefused(this.#deps.place(wanted, options), { connection, signal });
      if (place === undefined) return;
      if (signal.aborted) {
        giveBack(place);
        return;
      }
      if (request.why && tried === 1) connection.send(frame.note, `${place.why().join("\n")}\n`);
      if (place.kind === "nowhere") {
        if (names === null) goHome(connection, place.message);
        else refuse(connection, place.message);
        return;
      }
      if (place.kind === "home") {
        this.#deps.watchProcess(connection.caller.pid, place.place);
        goHome(connection, `${node} is the best node for this job`);
        return;
      }
      if ((await this.#follow({ connection, signal }, place, learning, tried < placesTried)) === "done")
        return;
    }
  }

  /** Until the job has begun; from then on frames pass by themselves. `again`: its place had gone. */
  async #follow(
    { connection, signal }: Asker,
    place: StartedPlace & { kind: "node" },
    job: JobWords,
    mayTryAgain: boolean,
  ): Promise<"done" | "again"> {
    const { promise, resolve } = Promise.withResolvers<"done" | "again">();
    const running: { port?: JobPort | undefined } = {};
    const early: [number, Buffer][] = [];
    connection.onFrame = (type, payload) => {
      if (type < frame.stdin || type > frame.closed) return;
      if (running.port === undefined) early.push([type, payload]);
      else running.port.send(type, payload);
    };
    signal.addEventListener("abort", () => {
      if (!job.spec.detached) running.port?.kill();
      resolve("done");
    });
    running.port = await this.start(place, job, {
      frame: (type, payload) => {
        if (type === frame.started) resolve("done");
        connection.send(type, payload);
        if (type === frame.exit || type === frame.error) connection.hangUp();
      },
      lost: (message) => {
        if (message.includes(noPlace) && mayTryAgain && !signal.aborted) {
          resolve("again");
          return;
        }
        connection.send(frame.lost, Buffer.from(`${place.name}\0${message}`));
        connection.hangUp();
        resolve("done");
      },
    });
    if (signal.aborted && !job.spec.detached) running.port?.kill();
    for (const [type, payload] of early) running.port?.send(type, payload);
    return await promise;
  }
}

/** `signal` aborts when the connection closes. */
type Asker = { connection: LocalConnection; signal: AbortSignal };

/** mpmake sends away only what its own machine has no room for. */
function homeRule({ recipe, best, nodes }: RunRequest): PlacementRequest["home"] {
  if (recipe) return "avoid";
  return best || nodes !== undefined ? "allow" : "prefer";
}

function goHome(connection: LocalConnection, reason: string): void {
  connection.send(frame.home, reason);
  connection.hangUp();
}

/** Awaits `work`. On failure, sends the error to the client if it is still connected, and returns undefined. */
export async function orRefused<T>(work: Promise<T>, { connection, signal }: Asker): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (!signal.aborted) refuse(connection, `the agent failed to handle the request: ${String(error)}`);
    return undefined;
  }
}

/** The place is for nobody. */
function giveBack(place: Place): void {
  if (place.kind === "home") place.place.end();
  if (place.kind === "node") place.end();
}

function abortOnClose(connection: LocalConnection): AbortSignal {
  const controller = new AbortController();
  connection.onClose = () => controller.abort();
  return controller.signal;
}

function nameOf(command: readonly string[]): string {
  return (command[0] ?? "").split("/").at(-1) ?? "";
}
