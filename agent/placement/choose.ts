import { canRun, type JobArchitecture, type ProcessorArchitecture } from "../../common/architecture.ts";
import type { MemberState } from "../../common/contract.ts";
import { type Estimate, estimateOf, fits, type NodeLoad, strained } from "./estimate.ts";
import type { InFlight } from "./in-flight.ts";
import {
  type Excess,
  type JobNeeds,
  needsOf,
  passingRefusals,
  type PlacementRequest,
  type Refusal,
} from "./request.ts";
import { type Cost, costOf } from "./score.ts";

/** A member as placement sees it: what the head says of it, and what gossip does. */
export type NodeView = {
  id: number;
  name: string;
  architecture?: ProcessorArchitecture;
  /** False: the administrator lets it take no jobs of others. */
  guests: boolean;
  drained: boolean;
  /** Its owner's limit of jobs of others. */
  jobLimit?: number;
  rootJobs: boolean;
  /** It is a backend of an HTTP service. */
  serves?: boolean;
  state: MemberState;
  /** Absent: not heard yet. */
  load?: NodeLoad;
  /** Of oneself: what is known without gossip. */
  now?: Estimate;
};

export type Candidate = {
  id: number;
  name: string;
  home: boolean;
  serves?: boolean;
  ageMs: number;
  /** One's own jobs that run there. */
  inFlight: number;
  estimate: Estimate;
  cost: Cost;
  /** The cost with the preference for home or for others; the least is best. */
  score: number;
};

export type Excluded = { id: number; name: string; refusal: Refusal };

/**
 * `ask`: these, best first, which may include home. `nowhere`: nobody takes it; with `wait` somebody may take it later.
 */
export type Decision =
  | { kind: "home"; reason: "first" | "best" | "alone" }
  | { kind: "ask"; ids: readonly number[] }
  | { kind: "nowhere"; wait: boolean };

export type Choice = {
  needs: JobNeeds;
  architecture: JobArchitecture;
  /** Best first. */
  ranked: readonly Candidate[];
  excluded: readonly Excluded[];
  decision: Decision;
  /** Members that were not looked at. Absent: none. */
  unseen?: number;
};

export type Chooser = {
  /** One's own id. */
  home: number;
  inFlight: InFlight;
  /** Whether the home node has no slot for this job. */
  isHomeFull?: boolean;
  nowMs: number;
  /** 0 to 1: puts equal nodes in an order that is not everybody's. */
  chance: () => number;
};

/** So many are asked at once: more gain little, fewer herd (test/bench, placement). */
export const askedAtOnce = 3;

/** A job elsewhere costs the way there: home is as good if nobody else is better by more than this. */
const preferHomeFactor = 1.1;

/** Returns the number of a machine's slots for remote jobs. With no `jobLimit`, this is also the number for its own jobs. */
export function slotLimit(cores: number, jobLimit: number | undefined, exceeds?: Excess): number {
  if (jobLimit === undefined) return exceeds === undefined ? Math.max(8, 4 * cores) : Infinity;
  return exceeds === "any" && jobLimit > 0 ? Infinity : jobLimit;
}

/** Ranks what is known of the cluster, and decides whom to ask. Pure; throws nothing. */
export function choose(request: PlacementRequest, view: Iterable<NodeView>, chooser: Chooser): Choice {
  const needs = needsOf(request);
  const { architecture = "any" } = request;
  const named = request.nodes === undefined ? undefined : new Set(request.nodes);
  const ranked: Candidate[] = [];
  const excluded: Excluded[] = [];
  for (const node of view) {
    if (named !== undefined && !named.has(node.name)) continue;
    const candidate = canRun(node, architecture)
      ? candidateOf(node, request, needs, chooser)
      : "architecture";
    if (typeof candidate === "string") excluded.push({ id: node.id, name: node.name, refusal: candidate });
    else ranked.push(candidate);
  }
  shuffle(ranked, chooser.chance);
  ranked.sort((left, right) => left.score - right.score);
  return {
    needs,
    architecture,
    ranked,
    excluded,
    decision: decide(request, needs, ranked, excluded, chooser),
  };
}

function decide(
  request: PlacementRequest,
  needs: JobNeeds,
  ranked: readonly Candidate[],
  excluded: readonly Excluded[],
  chooser: Chooser,
): Decision {
  const [best] = ranked;
  if (best === undefined)
    return { kind: "nowhere", wait: excluded.some(({ refusal }) => passingRefusals.has(refusal)) };
  const home = ranked.find((candidate) => candidate.home);
  if (home !== undefined && ranked.length === 1) return { kind: "home", reason: "alone" };
  if (home !== undefined && request.home === "prefer" && !request.best) {
    // However fast others are: nobody knows yet whether there is more to come than a moment's work.
    if (isIdle(home, needs) && chooser.inFlight.running === 0) return { kind: "home", reason: "first" };
  }
  if (best.home && request.home !== "avoid") return { kind: "home", reason: "best" };
  return { kind: "ask", ids: ranked.slice(0, askedAtOnce).map(({ id }) => id) };
}

/**
 * The same without a home that is busy, where others take the job or may soon: nodes that are asked by many at once refuse those whom they have
 * room for a moment later. Otherwise the choice itself.
 */
export function withoutBusyHome(choice: Choice): Choice {
  const home = choice.ranked.find((candidate) => candidate.home);
  if (home === undefined || isIdle(home, choice.needs)) return choice;
  const ranked = choice.ranked.filter((candidate) => candidate !== home);
  if (ranked.length > 0)
    return {
      ...choice,
      ranked,
      decision: { kind: "ask", ids: ranked.slice(0, askedAtOnce).map(({ id }) => id) },
    };
  const wait = choice.excluded.some(({ refusal }) => passingRefusals.has(refusal));
  return wait ? { ...choice, ranked, decision: { kind: "nowhere", wait } } : choice;
}

function isIdle({ estimate }: Candidate, needs: JobNeeds): boolean {
  return estimate.runnable + needs.cores <= estimate.cores;
}

function candidateOf(
  node: NodeView,
  request: PlacementRequest,
  needs: JobNeeds,
  chooser: Chooser,
): Candidate | Refusal {
  const home = node.id === chooser.home;
  const refusal = stateRefusal(node, home, request.uid);
  if (refusal !== undefined) return refusal;
  const { load } = node;
  if (load === undefined) return "unheard";
  const mine = chooser.inFlight.on(node.id, chooser.nowMs - load.ageMs);
  const estimate = node.now ?? estimateOf(load, mine, chooser.nowMs);
  const limit = slotLimit(estimate.cores, node.jobLimit, request.exceeds);
  if (home ? chooser.isHomeFull === true : estimate.jobsGuest >= limit) return "full";
  if (!home && strained(load)) return "swapping";
  // At home a job of which nothing is known may start, as it would without a cluster.
  if (!fits(estimate, needs) && !(home && request.memoryMiB === undefined)) return "memory";
  const cost = costOf(estimate, needs, node.serves);
  return {
    id: node.id,
    name: node.name,
    home,
    ...(node.serves === true ? { serves: true } : {}),
    ageMs: load.ageMs,
    inFlight: mine.filter(({ endedAtMs }) => endedAtMs === undefined).length,
    estimate,
    cost,
    score: scoreOf(cost, home, request),
  };
}

/** What does not depend on the job. A node's own jobs may always run at home. */
function stateRefusal(node: NodeView, home: boolean, uid: number): Refusal | undefined {
  if (home) return undefined;
  if (node.state === "suspect") return "silent";
  if (node.state !== "alive") return node.state;
  if (node.load?.leaving === true) return "leaving";
  if (node.drained || node.load?.draining === true) return "draining";
  if (!node.guests || node.load?.blocked === true) return "blocked";
  return uid === 0 && !node.rootJobs ? "user" : undefined;
}

/** The cost, as home is preferred or avoided. */
export function scoreOf(cost: Cost, home: boolean, request: Pick<PlacementRequest, "home" | "best">): number {
  if (home && request.home === "avoid") return cost.total + 1e9;
  return !home && request.home === "prefer" && !request.best ? cost.total * preferHomeFactor : cost.total;
}

/** Fisher and Yates. */
function shuffle(candidates: Candidate[], chance: () => number): void {
  for (let last = candidates.length - 1; last > 0; last--) {
    const other = Math.floor(chance() * (last + 1));
    const kept = candidates[last] as Candidate;
    candidates[last] = candidates[other] as Candidate;
    candidates[other] = kept;
  }
}
