/** The agent's side of `mexec --list`. The tasks are ordinary jobs; the agent only reports how many of them to run at once. */
import { canRun } from "../../../common/architecture.ts";
import type { KnownLoad } from "../../../common/contract.ts";
import type { Member } from "../../../common/membership.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import { stateRefusal } from "../placement/choose.ts";
import { tooManyCoresText } from "../placement/why.ts";
import { MemberRangeError } from "./member-range.ts";
import { parseRunRequest, type RunRequest } from "./run-request.ts";
import { type KnownMembers, selectMembers } from "./selection.ts";
import type { SubmittedJobs } from "./submitted.ts";

export type ListCluster = {
  known: () => KnownMembers;
  load: (id: number) => KnownLoad | undefined;
  /** Returns true if other nodes may have this directory too. */
  isShared: (directory: string) => boolean;
  /** Returns true if a task of the list with this ID has started on this machine. */
  hasRunHere: (id: string) => boolean;
};

type List = { request: RunRequest; uid: number; directory: string; id?: string };

const checkMs = 500;

/** Serves `list`: sends a report of the capacity, again after each change, and shows the list in `mps`. */
export function followList(
  connection: LocalConnection,
  words: LocalRequest,
  cluster: ListCluster,
  submitted: SubmittedJobs,
): void {
  const request = parseRunRequest({ ...words, task: true });
  const { list: name, directory } = words;
  if ("errors" in request) return refuse(connection, `invalid request: ${request.errors.join("; ")}`);
  if (typeof name !== "string" || typeof directory !== "string")
    return refuse(connection, "invalid request: list and directory: expected strings");
  const list: List = { request, uid: connection.caller.uid, directory };
  const first = capacitiesOf(list, cluster);
  if (first instanceof MemberRangeError) return refuse(connection, first.message);
  const { home } = cluster.known();
  const job = submitted.addBuild(connection, `mexec --list ${name}`, words);
  if (job === undefined) return;
  list.id = job.origin.id;
  let reported = reportOf(first, home);
  connection.send(frame.text, reported);
  const timer = setInterval(() => {
    const result = capacitiesOf(list, cluster);
    const report = reportOf(result instanceof MemberRangeError ? new Map() : result, home);
    if (report !== reported) connection.send(frame.text, report);
    reported = report;
  }, checkMs);
  connection.onClose = () => clearInterval(timer);
}

/** Returns the total, this machine's name, and NAME=TASKS for each machine. */
function reportOf(capacities: ReadonlyMap<string, number>, home: string): string {
  const total = capacities.values().reduce((sum, tasks) => sum + tasks, 0);
  return [total, home, ...capacities.entries().map((entry) => entry.join("="))].join(" ");
}

/** Returns the number of tasks that occupy every core of each permitted machine, or why none of them can run one. */
export function capacitiesOf(list: List, cluster: ListCluster): Map<string, number> | MemberRangeError {
  const { request, uid } = list;
  const known = cluster.known();
  const members = permittedMembers(list, known, cluster);
  if (members instanceof MemberRangeError) return members;
  const sizes = members.map(({ id }) => cluster.load(id)?.cores ?? Infinity);
  if (sizes.every((cores) => cores < request.cores))
    return new MemberRangeError(tooManyCoresText(request.cores, Math.max(...sizes)));
  const capacities = new Map<string, number>();
  for (const member of members) {
    const isHome = member.name === known.home;
    const load = cluster.load(member.id);
    if (load === undefined || stateRefusal({ ...member, state: load.state, load }, isHome, uid)) continue;
    const tasks = Math.floor(load.cores / request.cores);
    if (tasks === 0) continue;
    capacities.set(member.name, isHome ? tasks : Math.min(tasks, member.jobLimit ?? tasks));
  }
  // The head runs only the tasks that no node can run, so its cores count once the list has had such a task.
  const isOnHead = members.some(({ name, role }) => name === known.home && role === "head");
  const usesHead = request.nodes !== undefined || (list.id !== undefined && cluster.hasRunHere(list.id));
  if (isOnHead && !usesHead && capacities.size > 1) capacities.delete(known.home);
  return capacities;
}

function permittedMembers(
  { request, directory }: List,
  known: KnownMembers,
  { isShared }: ListCluster,
): Member[] | MemberRangeError {
  try {
    const { names, architecture, runsAtHome } = selectMembers(request, known);
    const staysAtHome = names === null && runsAtHome && !isShared(directory);
    const named = staysAtHome ? new Set([known.home]) : names && new Set(names);
    const members = known.live.filter(
      (each) => canRun(each, architecture) && (named?.has(each.name) ?? true),
    );
    return members.length > 0 ? members : new MemberRangeError("all selected nodes are down or unreachable");
  } catch (error) {
    if (error instanceof MemberRangeError) return error;
    throw error;
  }
}
