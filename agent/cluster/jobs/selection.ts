/** Decides which members a job may run on, from the options of mexec. */
import { architectureOfMember, canRun, type JobArchitecture } from "../../../common/architecture.ts";
import { foldNames } from "../../../common/fold-names.ts";
import type { Member } from "../../../common/membership.ts";
import { downError, MemberRangeError, namesInRange } from "./member-range.ts";
import type { RunRequest } from "./run-request.ts";

export type Selection = {
  /** Null allows every member of the architecture. */
  names: readonly string[] | null;
  architecture: JobArchitecture;
  /** Whether the home node has that architecture. If not, the job must never fall back to it. */
  runsAtHome: boolean;
  /** Tells the user of nodes that are left out for their architecture. */
  note?: string;
  /** With --all: the nodes that would run the job if they were up. */
  down?: readonly string[];
};

export type KnownMembers = {
  home: string;
  live: readonly Member[];
  /** Includes the members that are down. `boot` is 0 for one that has never run. */
  all: readonly (Member & { boot?: number })[];
};

type Options = Pick<RunRequest, "nodes" | "exclude" | "architecture" | "all" | "recipe" | "task">;

/** @throws MemberRangeError if the range is invalid, or no live member has the required architecture */
export function selectMembers(options: Options, known: KnownMembers): Selection {
  const { nodes, exclude } = options;
  const home = known.all.find(({ name }) => name === known.home);
  const ranged = nodes === undefined ? undefined : rangedNames(nodes, options, known);
  const architecture = options.architecture ?? impliedArchitecture(options, home, known);
  const runsAtHome = canRun(home ?? {}, architecture);
  const named = new Set(ranged);
  const pool = known.live.filter(({ name, role }) => (ranged ? named.has(name) : role === "node"));
  const others = pool.filter((member) => !canRun(member, architecture));
  const isLocal = ranged === undefined && !options.all && runsAtHome;
  const noneMatches = others.length === pool.length;
  const missing = `no available node${ranged ? ` in ${nodes}` : ""} is ${architecture}${advice(others)}`;
  if (noneMatches && !isLocal && (others.length > 0 || !runsAtHome)) throw new MemberRangeError(missing);
  const selection = { architecture, runsAtHome };
  const isImplied = options.architecture === undefined && ranged === undefined && others.length > 0;
  if (options.all) {
    const skipped = new Set(others.map(({ name }) => name));
    const names = (ranged ?? pool.map(({ name }) => name)).filter((name) => !skipped.has(name));
    const count = `${others.length} ${others.length === 1 ? "node" : "nodes"}`;
    const hint = isImplied ? "; use --architecture any to run on all" : "";
    const note = `skipped ${count} of another architecture than ${architecture} (${foldNames([...skipped])})${hint}`;
    const down = downNodes(nodes, architecture, known);
    return { ...selection, names, ...(others.length > 0 && { note }), ...(down.length > 0 && { down }) };
  }
  const names = ranged ?? (exclude.length === 0 ? null : known.live.map(({ name }) => name));
  // The only node of an architecture runs its own jobs as a matter of course, but the head is there to submit them.
  const warns = isImplied && noneMatches && home?.role === "head" && !options.recipe;
  return {
    ...selection,
    names: names?.filter((name) => !exclude.includes(name)) ?? null,
    ...(warns && { note: `running locally: ${missing}` }),
  };
}

/** Without --all, a range is a choice. It keeps its nodes that are down, because they can return while the job waits. */
function rangedNames(range: string, { all, task, exclude }: Options, known: KnownMembers): string[] {
  if (all) return namesInRange(range, known.live, known.all);
  const names = namesInRange(range, known.all, known.all);
  const live = new Set(known.live.map(({ name }) => name));
  // A list waits for its nodes.
  if (task === true || names.some((name) => live.has(name) && !exclude.includes(name))) return names;
  throw exclude.length === 0 ? downError(names) : new MemberRangeError(`no other node in ${range} is up`);
}

function downNodes(range: string | undefined, architecture: JobArchitecture, known: KnownMembers): string[] {
  const live = new Set(known.live.map(({ name }) => name));
  const named = range === undefined ? undefined : new Set(namesInRange(range, known.all, known.all));
  return known.all
    .filter((member) => (named?.has(member.name) ?? member.role === "node") && canRun(member, architecture))
    .flatMap(({ name, bootsLocally }) => (live.has(name) || bootsLocally === true ? [] : [name]));
}

/**
 * Naming nodes permits their architecture, unless the job could choose among them and one is like the home node. Nodes that are down
 * count too, so that a failure never sends a job to another architecture.
 */
function impliedArchitecture(
  { nodes, all }: Options,
  home: Member | undefined,
  known: KnownMembers,
): JobArchitecture {
  const own = architectureOfMember(home);
  if (nodes === undefined) return own;
  if (all) return "any";
  const live = new Set(known.live.map(({ name }) => name));
  // The architecture of a node that has never run is only assumed.
  const seen = known.all.filter(({ name, boot }) => boot !== 0 || live.has(name));
  const named = new Set(namesInRange(nodes, known.all, known.all));
  return seen.some((member) => named.has(member.name) && canRun(member, own)) ? own : "any";
}

function advice([other]: readonly Member[]): string {
  if (other === undefined) return "";
  const architecture = architectureOfMember(other);
  return `; use --architecture ${architecture} to run on the ${architecture} nodes`;
}
