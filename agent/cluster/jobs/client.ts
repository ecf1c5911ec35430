/** The home agent's side of a connection from mexec. */
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { refuse } from "../local/server.ts";
import type { PlacementRequest } from "../placement/request.ts";
import { isForJob } from "./host.ts";
import type { JobAccount } from "./job-account.ts";
import { answerQuestion, forecastOf } from "./question.ts";
import type { RunRequest } from "./run-request.ts";
import type { JobListener, JobPort } from "./job-port.ts";
import type { Place } from "./sending.ts";

/** The mexec process that has submitted a job. `signal` aborts when its connection closes. */
export type Client = { connection: LocalConnection; signal: AbortSignal };

export type FollowedJob = {
  node: string;
  account: JobAccount;
  /** Resolves with undefined after it has reported the job as lost. */
  start: (listener: JobListener) => Promise<JobPort | undefined>;
  /** Whether the job is placed again after this error. */
  isRetried: (message: string) => boolean;
};

/** Starts a job and connects it to the client. Resolves when it has started; frames pass by themselves from then on. */
export async function followJob({ connection, signal }: Client, job: FollowedJob): Promise<"done" | "again"> {
  const { promise, resolve } = Promise.withResolvers<"done" | "again">();
  const { detached } = job.account.options;
  const running: { port?: JobPort | undefined } = {};
  // These frames have arrived before the job has a port.
  const early: [number, Buffer][] = [];
  connection.onFrame = (type, payload) => {
    if (!isForJob(type)) return;
    if (running.port === undefined) early.push([type, payload]);
    else running.port.send(type, payload);
  };
  signal.addEventListener("abort", () => {
    if (detached !== true) running.port?.kill();
    resolve("done");
  });
  running.port = await job.account.follow(job.node, job.start, {
    frame: (type, payload) => {
      if (type === frame.started) resolve("done");
      connection.send(type, payload);
      if (type === frame.exit || type === frame.error) connection.hangUp();
    },
    lost: (message, node = job.node) => {
      if (job.isRetried(message) && !signal.aborted) {
        resolve("again");
        return;
      }
      connection.send(frame.lost, Buffer.from(`${node}\0${message}`));
      connection.hangUp();
      resolve("done");
    },
  });
  if (signal.aborted && detached !== true) running.port?.kill();
  for (const [type, payload] of early) running.port?.send(type, payload);
  return await promise;
}

export function placementRequest(
  request: RunRequest,
  names: readonly string[] | null,
  uid: number,
): PlacementRequest & Pick<RunRequest, "ties" | "locales"> {
  const { cores, reservesCores, memoryMiB, isNested, best, architecture, ties, locales, ticket } = request;
  const needs = { cores, reservesCores, memoryMiB, architecture, ties, locales, nodes: names ?? undefined };
  return { ...needs, best, isNested, ticket, uid, home: homeRule(request), wait: waitRule(request) };
}

function waitRule({ now, why }: RunRequest): PlacementRequest["wait"] {
  if (now) return "now";
  return why ? "never" : undefined;
}

/** mpmake sends away only what its own machine has no capacity for. */
function homeRule({ recipe, nodes }: RunRequest): PlacementRequest["home"] {
  if (recipe) return "avoid";
  return nodes === undefined ? "prefer" : "allow";
}

/** Awaits `work`. On failure, sends the error to the client if it is still connected, and returns undefined. */
export async function refuseOnFailure<T>(
  work: Promise<T>,
  { connection, signal }: Client,
): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (!signal.aborted) refuse(connection, `the agent failed to handle the request: ${String(error)}`);
    return undefined;
  }
}

/** Releases a slot that no job will use. */
export function releasePlace(place: Place): void {
  if (place.kind === "home") place.place.end();
  if (place.kind === "node") place.end();
}

/** Answers `mexec --why` with the place that the job would get, and releases it. */
export function explain(connection: LocalConnection, request: RunRequest, place: Place, home: string): void {
  releasePlace(place);
  answerQuestion(connection, request, [forecastOf(place, home, request)]);
}

export function abortOnClose(connection: LocalConnection): AbortSignal {
  const controller = new AbortController();
  connection.onClose = () => controller.abort();
  return controller.signal;
}
