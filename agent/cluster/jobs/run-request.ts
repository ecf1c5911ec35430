import { type JobArchitecture, parseJobArchitecture } from "../../../common/architecture.ts";
import type { LocalRequest } from "../local/server.ts";
import type { Ticket } from "../placement/request.ts";
import type { JobLocales } from "./locales.ts";
import type { Ties } from "./ties.ts";

/** What mexec asks for, besides the process. */
export type RunRequest = {
  /** A range. */
  nodes?: string;
  /** Names of nodes that have died under it. */
  exclude: readonly string[];
  architecture?: JobArchitecture;
  cores: number;
  /** The user has declared `cores`. */
  reservesCores?: boolean;
  /** Added by the agent: a running job waits for this one, which therefore does not wait for cores. */
  isNested?: boolean;
  memoryMiB?: number;
  best: boolean;
  all: boolean;
  /** Nothing runs: the client only wants to know what would happen. */
  why: boolean;
  /** The response to `why` is JSON. */
  json?: boolean;
  /** The width of the terminal that shows the table of `why`. */
  tableWidth?: number;
  detach: boolean;
  migratable: boolean;
  verbose: boolean;
  /** The job must not wait for a slot. */
  now: boolean;
  /** The client's standard error is a terminal. */
  terminal: boolean;
  /** A line of make, of this target. */
  recipe: boolean;
  target?: string;
  /** The job is a line of `mexec --list`, which goes on if some of its nodes are down. */
  task?: boolean;
  /** The name under which a recipe's memory is learned. */
  command?: string;
  timeoutMs?: number | undefined;
  /** The ID of the list or build to which the job belongs. */
  partOf?: string | undefined;
  /** The client has submitted this job before, to this agent or the previous one. */
  resumes?: boolean;
  /** The ID of a detached job that is submitted again. */
  id?: string | undefined;
  /** The client submits the job again if its node fails. */
  retries?: boolean;
  /** At home, the client passes a signal on to all processes of its job. */
  signalsJob?: boolean;
  /** Absent if the user has named other machines, or for a recipe. */
  ties?: Ties | undefined;
  /** The ties of a migratable job whose first node the user has chosen. */
  uncheckedTies?: Ties;
  /** Absent if the job uses only locales that every machine has. */
  locales?: JobLocales | undefined;
  /** Added by the agent, except for a recipe. */
  ticket?: Ticket;
};

const coresMost = 4095;
const memoryMostMiB = 2 ** 32 - 1;

/** Returns the width of the client's terminal. A client sends none if its output is redirected. */
export function tableWidthOf({ tableWidth }: LocalRequest): number | undefined {
  return typeof tableWidth === "number" && tableWidth >= 1 ? Math.floor(tableWidth) : undefined;
}

/** Returns the request, or all its errors. */
export function parseRunRequest(request: LocalRequest): RunRequest | { errors: string[] } {
  const errors: string[] = [];
  const flag = (name: string): boolean => {
    const value = request[name] ?? false;
    if (typeof value !== "boolean") errors.push(`${name}: expected true or false`);
    return value === true;
  };
  const text = (name: string): string | undefined => {
    const value = request[name];
    if (value !== undefined && (typeof value !== "string" || value === ""))
      errors.push(`${name}: expected a non-empty string`);
    return typeof value === "string" ? value : undefined;
  };
  const number = (name: string, most: number): number | undefined => {
    const value = request[name];
    if (value === undefined) return undefined;
    if (typeof value !== "number" || !Number.isInteger(value) || value < 1 || value > most)
      errors.push(`${name}: expected an integer from 1 to ${most}`);
    return Number(value);
  };
  const nodes = text("nodes");
  const target = text("target");
  const command = text("command");
  const memoryMiB = number("memoryMiB", memoryMostMiB);
  const timeoutMs = number("timeoutMs", Number.MAX_SAFE_INTEGER);
  const partOf = text("partOf");
  const id = text("id");
  const tableWidth = tableWidthOf(request);
  const architecture = parseJobArchitecture(request["architecture"]);
  if (architecture === undefined && request["architecture"] !== undefined)
    errors.push("architecture: expected amd64, arm64 or any");
  const parsed: RunRequest = {
    ...(architecture === undefined ? {} : { architecture }),
    ...(nodes === undefined ? {} : { nodes }),
    ...(target === undefined ? {} : { target }),
    ...(command === undefined ? {} : { command }),
    ...(memoryMiB === undefined ? {} : { memoryMiB }),
    ...(tableWidth === undefined ? {} : { tableWidth }),
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(partOf !== undefined && { partOf }),
    ...(id !== undefined && { id }),
    ...(flag("resumes") && { resumes: true }),
    ...(flag("signalsJob") && { signalsJob: true }),
    ...(flag("retries") && { retries: true }),
    exclude: text("exclude")?.split(",") ?? [],
    cores: number("cores", coresMost) ?? 1,
    best: flag("best"),
    all: flag("all"),
    why: flag("why"),
    ...(flag("json") && { json: true }),
    ...(request["cores"] !== undefined && { reservesCores: true }),
    ...(flag("isNested") && { isNested: true }),
    detach: flag("detach"),
    migratable: flag("migratable"),
    verbose: flag("verbose"),
    now: flag("now"),
    terminal: flag("terminal"),
    recipe: flag("recipe"),
    ...(flag("task") && { task: true }),
  };
  return errors.length > 0 ? { errors } : parsed;
}
