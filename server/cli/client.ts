import http from "node:http";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { AppError, errnoOf, type ErrorCode, exitStatusOf } from "../lib/errors.ts";
import type * as api from "../model/answers.ts";
import type * as plans from "../model/plan-answers.ts";
import type * as changes from "../model/change-requests.ts";
import type { JobRulesRequest, JobStandingsAnswer } from "../model/job-rules.ts";
import type { RenderAnswer } from "../model/render-answer.ts";
import type { WipeDisksAnswer, WipeDisksRequest } from "../model/wipe-orders.ts";
import { socketProblem } from "./output/problem.ts";

type Method = "GET" | "POST" | "PATCH" | "DELETE";

/** A head that says nothing for so long has hung; adding thousands of nodes takes it seconds. */
const silenceMs = 120_000;

/** Whom the history names: the user, and the command that changes something. */
export type Author = { user?: string; command?: string };

/** The head's API over its unix socket. Answers are trusted: the socket is our own head's. */
export class HeadClient {
  readonly #socket: string;
  readonly #signal: AbortSignal;
  readonly #author: Author;

  constructor(socket: string, signal: AbortSignal, author: Author = {}) {
    this.#socket = socket;
    this.#signal = signal;
    this.#author = author;
  }

  status(): Promise<api.StatusAnswer> {
    return this.#ask("GET", "/api/status");
  }

  nodes(range?: string): Promise<api.NodesAnswer> {
    return this.#ask("GET", `/api/nodes${query({ range })}`);
  }

  origins(range: string): Promise<api.OriginsAnswer> {
    return this.#ask("GET", `/api/origins${query({ range })}`);
  }

  /** What lists show of them: for 100,000 nodes that is seconds less. */
  briefNodes(range?: string): Promise<api.BriefNodesAnswer> {
    return this.#ask("GET", `/api/nodes${query({ range, brief: "1" })}`);
  }

  addNodes(request: changes.AddNodesRequest): Promise<changes.ChangeAnswer> {
    return this.#ask("POST", "/api/nodes", request);
  }

  setNodes(request: changes.SetNodesRequest): Promise<changes.ChangeAnswer> {
    return this.#ask("PATCH", "/api/nodes", request);
  }

  removeNodes(request: changes.RemoveNodesRequest): Promise<changes.ChangeAnswer> {
    return this.#ask("DELETE", "/api/nodes", request);
  }

  groups(): Promise<api.GroupsAnswer> {
    return this.#ask("GET", "/api/groups");
  }

  addGroup(request: changes.SetGroupRequest): Promise<changes.ChangeAnswer> {
    return this.#ask("POST", "/api/groups", request);
  }

  setGroup(request: changes.SetGroupRequest): Promise<changes.ChangeAnswer> {
    return this.#ask("PATCH", "/api/groups", request);
  }

  removeGroup(request: { name: string; dryRun?: boolean }): Promise<changes.ChangeAnswer> {
    return this.#ask("DELETE", "/api/groups", request);
  }

  leases(): Promise<api.LeasesAnswer> {
    return this.#ask("GET", "/api/leases");
  }

  discovered(): Promise<api.DiscoveredAnswer> {
    return this.#ask("GET", "/api/discovered");
  }

  check(): Promise<api.CheckAnswer> {
    return this.#ask("GET", "/api/check");
  }

  images(): Promise<api.ImagesAnswer> {
    return this.#ask("GET", "/api/images");
  }

  promoteImage(request: api.PromoteImageRequest): Promise<api.ImageChangeAnswer> {
    return this.#ask("POST", "/api/images/promote", request);
  }

  rollbackImage(request: api.RollbackImageRequest): Promise<api.ImageChangeAnswer> {
    return this.#ask("POST", "/api/images/rollback", request);
  }

  removeImage(request: api.RemoveImageRequest): Promise<api.ImageChangeAnswer> {
    return this.#ask("DELETE", "/api/images", request);
  }

  collectImages(request: api.CollectImagesRequest): Promise<api.ImageChangeAnswer> {
    return this.#ask("POST", "/api/images/collect", request);
  }

  events(range: string | undefined, limit: number): Promise<api.EventsAnswer> {
    return this.#ask("GET", `/api/events${query({ range, limit: String(limit) })}`);
  }

  why(subject: string): Promise<api.WhyAnswer> {
    return this.#ask("GET", `/api/why/${encodeURIComponent(subject)}`);
  }

  render(node: string): Promise<RenderAnswer> {
    return this.#ask("GET", `/api/render/${encodeURIComponent(node)}`);
  }

  wipeDisks(request: WipeDisksRequest): Promise<WipeDisksAnswer> {
    return this.#ask("POST", "/api/wipe-disks", request);
  }

  setJobRules(request: JobRulesRequest): Promise<changes.ChangeAnswer> {
    return this.#ask("POST", "/api/job-rules", request);
  }

  jobStandings(range: string): Promise<JobStandingsAnswer> {
    return this.#ask("GET", `/api/job-rules${query({ range })}`);
  }

  cluster(secrets: boolean): Promise<plans.ClusterAnswer> {
    return this.#ask("GET", `/api/cluster${secrets ? "?secrets=1" : ""}`);
  }

  plan(request: plans.PlanRequest): Promise<plans.PlanAnswer> {
    return this.#ask("POST", "/api/cluster/plan", request);
  }

  apply(request: plans.ApplyRequest): Promise<plans.PlanAnswer> {
    return this.#ask("POST", "/api/cluster/apply", request);
  }

  history(limit: number): Promise<plans.HistoryAnswer> {
    return this.#ask("GET", `/api/history?limit=${limit}`);
  }

  rollback(request: plans.RollbackRequest): Promise<plans.PlanAnswer> {
    return this.#ask("POST", "/api/rollback", request);
  }

  /** For a twin of the head; the file is the caller's to take away. */
  snapshot(): Promise<api.SnapshotAnswer> {
    return this.#ask("POST", "/api/snapshot");
  }

  /** Events as they happen, from the moment this resolves; ends when the head stops. */
  async follow(range: string | undefined): Promise<AsyncIterable<api.EventAnswer>> {
    const path = `/api/events/stream${query({ range })}`;
    const response = await this.#send("GET", path, undefined, this.#signal);
    if (!isSuccess(response)) throw problemOf(response, await textOf(response));
    return eventsOf(response);
  }

  async #ask<T>(method: Method, path: string, body?: object): Promise<T> {
    const timeout = AbortSignal.timeout(silenceMs);
    try {
      const response = await this.#send(method, path, body, AbortSignal.any([this.#signal, timeout]));
      const answer = await textOf(response);
      if (!isSuccess(response)) throw problemOf(response, answer);
      return JSON.parse(answer) as T;
    } catch (error) {
      if (!timeout.aborted || this.#signal.aborted) throw error;
      throw new AppError("unavailable", `the head did not answer within ${silenceMs / 1000} s`, {
        cause: error,
      });
    }
  }

  #send(
    method: Method,
    path: string,
    body: object | undefined,
    signal: AbortSignal,
  ): Promise<http.IncomingMessage> {
    const json = body === undefined ? undefined : JSON.stringify(body);
    const { user, command } = this.#author;
    const headers = {
      ...(user === undefined ? {} : { "x-provision-user": headerText(user) }),
      ...(command === undefined ? {} : { "x-provision-command": headerText(command) }),
      ...(json === undefined
        ? {}
        : { "content-type": "application/json", "content-length": Buffer.byteLength(json) }),
    };
    return new Promise((resolve, reject) => {
      const request = http.request({ socketPath: this.#socket, method, path, headers, signal }, resolve);
      request.on("error", (error) => {
        reject(signal.aborted ? error : (socketProblem(error, this.#socket) ?? headGone(error)));
      });
      request.end(json);
    });
  }
}

/** True when a head listens on the socket. @throws AppError("forbidden") when it may not be asked. */
export function headListens(socket: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const connection = connect(socket);
    connection.on("connect", () => {
      connection.destroy();
      resolve(true);
    });
    connection.on("error", (error) => {
      const problem = socketProblem(error, socket);
      if (problem === undefined) resolve(false);
      else reject(problem);
    });
  });
}

function headerText(text: string): string {
  return text.replaceAll(/[^ -~]/g, "?").slice(0, 100);
}

function headGone(cause: unknown): AppError {
  return new AppError("unavailable", "the head has just stopped", { hint: "provision status", cause });
}

function query(values: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(values).filter((pair): pair is [string, string] => pair[1] !== undefined);
  return given.length === 0 ? "" : `?${new URLSearchParams(given).toString()}`;
}

function isSuccess(response: http.IncomingMessage): boolean {
  return response.statusCode !== undefined && response.statusCode < 300;
}

async function textOf(response: http.IncomingMessage): Promise<string> {
  try {
    return await text(response);
  } catch (error) {
    throw wasCut(error) ? headGone(error) : error;
  }
}

/** The head ended, or was killed, before its answer did. */
function wasCut(error: unknown): boolean {
  return errnoOf(error) === "ECONNRESET";
}

function problemOf(response: http.IncomingMessage, body: string): AppError {
  const answer = parseProblem(body);
  const code = answer?.code;
  if (answer?.message === undefined || code === undefined || !Object.hasOwn(exitStatusOf, code)) {
    return new AppError(
      "internal",
      `the head answered with status ${response.statusCode}: ${body.slice(0, 200)}`,
    );
  }
  const faults = (answer.faults ?? []).map(({ place, message }) => ({ path: [place], message }));
  return new AppError(code as ErrorCode, answer.message, {
    faults,
    ...(answer.hint === undefined ? {} : { hint: answer.hint }),
  });
}

function parseProblem(body: string): Partial<api.ProblemAnswer> | undefined {
  try {
    const value: unknown = JSON.parse(body);
    return typeof value === "object" && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}

/** The `data:` lines of server-sent events (WHATWG HTML, section 9.2); ours carry one line each. */
async function* eventsOf(response: http.IncomingMessage): AsyncGenerator<api.EventAnswer> {
  try {
    for await (const line of createInterface({ input: response })) {
      if (line.startsWith("data:")) yield JSON.parse(line.slice("data:".length)) as api.EventAnswer;
    }
  } catch (error) {
    if (!wasCut(error)) throw error; // being killed is one way for a head to stop
  }
}
