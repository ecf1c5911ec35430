/** The home agent's side of a connection from mexec. */
import { bootClockMs } from "../gossip/clock.ts";
import { frame, twoTexts } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { refuse } from "../local/server.ts";
import type { PlacementRequest } from "../placement/request.ts";
import { isForJob } from "./host.ts";
import { isAccepted } from "./job-state.ts";
import { answerQuestion, forecastOf } from "./question.ts";
import type { RunRequest } from "./run-request.ts";
import type { JobListener, JobPort } from "./job-port.ts";
import type { JobWords, Place, StartedPlace } from "./sending.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** The mexec process that has submitted a job. `signal` aborts when its connection closes. */
export type Client = { connection: LocalConnection; signal: AbortSignal };

export type FollowedJob = {
  node: string;
  place: StartedPlace;
  /** Resolves with undefined after it has reported the job as lost. */
  start: (listener: JobListener) => Promise<JobPort | undefined>;
  /** The job is not placed again if it fails to reach this node, unless it has been accepted. */
  isLastTry: boolean;
  retries: boolean;
};

/** An accepted job that keeps failing to reach its nodes pauses this long. */
const resendMs = 1000;

/**
 * Starts a job and connects it to the client. Resolves when it has started; frames pass by themselves from then on.
 * The result is `again` if the job needs another place.
 */
export async function followJob(
  client: Client,
  job: JobWords,
  followed: FollowedJob,
): Promise<"done" | "again"> {
  const { submitted } = job;
  const { node, place, isLastTry } = followed;
  if (!submitted.depart(node, place.kind === "node" ? place.reservation : 0)) releasePlace(place);
  else if ((await relay(client, job, followed)) === "done") return "done";
  if (isLastTry && isAccepted(submitted.state))
    await new Promise((resolve) => void setTimeout(resolve, resendMs));
  await submitted.pause("");
  return (await needsPlace(client, submitted)) ? "again" : "done";
}

/** The result is `unsettled` if the job has not started, and the client has not been told. */
async function relay(
  { connection, signal }: Client,
  { submitted, timeoutMs, spec }: JobWords,
  followed: FollowedJob,
): Promise<"done" | "unsettled"> {
  const { promise, resolve } = Promise.withResolvers<"done" | "unsettled">();
  const running: { port?: JobPort | undefined } = {};
  // These frames have arrived before the job has a port.
  const early: [number, Buffer][] = [];
  connection.onFrame = (type, payload) => {
    if (!isForJob(type)) return;
    if (running.port === undefined) early.push([type, payload]);
    else running.port.send(type, payload);
  };
  const leave = (): void => {
    if (!spec.detached) running.port?.kill();
    resolve("done");
  };
  signal.addEventListener("abort", leave);
  running.port = await submitted.runs.follow(
    { ...followed, timeoutMs, tty: spec.tty },
    {
      frame: (type, payload) => {
        if (type === frame.started) resolve("done");
        connection.send(type, payload);
        if (type === frame.exit || type === frame.error) {
          finish(connection, submitted);
          resolve("done");
        }
      },
      lost: ({ message, node = followed.node }) => {
        signal.removeEventListener("abort", leave);
        if (["waiting", "unconfirmed", "cancelled"].includes(submitted.state.is)) return resolve("unsettled");
        connection.send(frame.lost, Buffer.from(`${node}\0${message}`));
        connection.hangUp();
        resolve("done");
      },
    },
  );
  if (signal.aborted) leave();
  for (const [type, payload] of early) running.port?.send(type, payload);
  return await promise;
}

/** Closes the connection, unless the client must still write the output of a job that has succeeded. It then closes it itself. */
export function finish(connection: LocalConnection, job: SubmittedJob): void {
  if (job.state.is !== "delivering") connection.hangUp();
}

/** Waits until it is known whether the job has reached a node. Returns true if it needs a place, and otherwise answers the client. */
export async function needsPlace({ connection, signal }: Client, job: SubmittedJob): Promise<boolean> {
  await job.until(({ is }) => is !== "sent" && is !== "unconfirmed");
  const { state } = job;
  if (signal.aborted) return false;
  if (state.is === "waiting") return true;
  const reason = "end" in state ? (state.end.reason ?? "") : "the job has been submitted already";
  if (state.is === "handed-over") connection.send(frame.started, twoTexts(job.origin.id, state.node));
  else if (state.is !== "ended") connection.send(frame.error, reason);
  else {
    // After an error, the client would write in the job's output that it has not started.
    connection.send(frame.note, `mexec: ${reason}\n`);
    connection.send(frame.done, Uint8Array.of(255));
  }
  connection.hangUp();
  return false;
}

/** Handles a placement that has found no node. Returns true after a pause if the job goes on waiting, and otherwise refuses it. */
export async function awaitNodes(
  client: Client,
  job: SubmittedJob,
  { uid, nodes, architecture, cores, memoryMiB }: PlacementRequest,
  { message: reason, isAway = false }: Place & { kind: "nowhere" },
): Promise<boolean> {
  const { id, kind } = job.origin;
  job.dispatch({ kind: "nowhere", reason, isAway, nowMs: bootClockMs() });
  // An attached job has a time limit of its own, and so must not stand behind a detached one.
  await job.pause(kind === "detached" ? JSON.stringify([uid, nodes, architecture, cores, memoryMiB]) : id);
  return await needsPlace(client, job);
}

export function placementRequest(
  request: RunRequest,
  names: readonly string[] | null,
  uid: number,
): PlacementRequest & Pick<RunRequest, "ties" | "locales"> {
  const { cores, reservesCores, memoryMiB, isNested, best, architecture, ties, locales, ticket } = request;
  const needs = { cores, reservesCores, memoryMiB, architecture, ties, locales, nodes: names ?? undefined };
  const isDetached = request.detach && request.task !== true;
  return {
    ...needs,
    best,
    isNested,
    isDetached,
    ticket,
    uid,
    home: homeRule(request),
    wait: waitRule(request),
  };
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
