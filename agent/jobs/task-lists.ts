/** The agent's side of `mexec --list`. The tasks are ordinary jobs; the agent only reports how many of them to run at once. */
import { canRun } from "../../common/architecture.ts";
import type { KnownLoad } from "../../common/contract.ts";
import type { Member } from "../../common/membership.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import { stateRefusal } from "../placement/choose.ts";
import { MemberRangeError } from "./member-range.ts";
import { parseRunRequest, type RunRequest } from "./run-request.ts";
import { type KnownMembers, selectMembers } from "./selection.ts";
import type { SubmittedJobs } from "./submitted.ts";

export type ListCluster = {
  known: () => KnownMembers;
  load: (id: number) => KnownLoad | undefined;
  /** Returns true if other nodes may have this directory too. */
  isShared: (directory: string) => boolean;
};

type List = { request: RunRequest; uid: number; directory: string };

const checkMs = 500;

/** Serves `list`: sends the capacity and this machine's name, again after each change, and shows the list in `mps`. */
export function followList(
  connection: LocalConnection,
  words: LocalRequest,
  cluster: ListCluster,
  submitted: SubmittedJobs,
): void {
  const request = parseRunRequest({ ...words, task: true });
  const { list: name, directory } = words;
  if ("faults" in request) return refuse(connection, `invalid request: ${request.faults.join("; ")}`);
  if (typeof name !== "string" || typeof directory !== "string")
    return refuse(connection, "invalid request: list and directory: expected strings");
  const list: List = { request, uid: connection.caller.uid, directory };
  const first = capacityOf(list, cluster);
  if (first instanceof MemberRangeError) return refuse(connection, first.message);
  const { home } = cluster.known();
  connection.send(frame.text, `${first} ${home}`);
  let reported = first;
  const timer = setInterval(() => {
    const result = capacityOf(list, cluster);
    const capacity = result instanceof MemberRangeError ? 0 : result;
    if (capacity !== reported) connection.send(frame.text, `${capacity} ${home}`);
    reported = capacity;
  }, checkMs);
  const unlist = submitted.addBuild(connection, `mexec --list ${name}`);
  connection.onClose = () => {
    clearInterval(timer);
    unlist();
  };
}

/** Returns the number of tasks that occupy every core of the permitted machines, or why none of them is up. */
export function capacityOf(list: List, cluster: ListCluster): number | MemberRangeError {
  const { request, uid } = list;
  const known = cluster.known();
  const members = permittedMembers(list, known, cluster);
  if (members instanceof MemberRangeError) return members;
  let capacity = 0;
  for (const member of members) {
    const isHome = member.name === known.home;
    const load = cluster.load(member.id);
    if (load === undefined || stateRefusal({ ...member, state: load.state, load }, isHome, uid)) continue;
    const tasks = Math.max(1, Math.floor(load.cores / request.cores));
    capacity += isHome ? tasks : Math.min(tasks, member.jobLimit ?? tasks);
  }
  return capacity;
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
