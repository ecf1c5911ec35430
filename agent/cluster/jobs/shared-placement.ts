import { canRun } from "../../../common/architecture.ts";
import type { KnownLoad } from "../../../common/contract.ts";
import type { Member } from "../../../common/membership.ts";
import { stateRefusal } from "../placement/choose.ts";
import type { PlacementRequest } from "../placement/request.ts";
import type { PathComparison } from "../shared/path-comparison.ts";
import type { SharedDirectories } from "../shared/shared-directories.ts";
import { localeDifference } from "./locales.ts";
import type { Placer } from "./placer.ts";
import { placeUnlessFutile } from "./futile-wait.ts";
import type { Place } from "./sending.ts";
import { type NodeCheck, tieCheck } from "./tie-check.ts";

type Deps = {
  node: () => string;
  shared: SharedDirectories;
  comparison: PathComparison;
  allMembers: () => readonly Member[];
  load: (id: number) => KnownLoad | undefined;
};

/** After this many selected nodes that cannot run the job, the search ends. */
const maxMisses = 32;

/** `--why` lists at most this many of them. */
const shownMisses = 8;

/**
 * Restricts placement to the nodes that share the job's working directory and on which its paths and locales mean the same. If the
 * user has selected the nodes and none of them shares the directory, the job runs on one of them anyway.
 */
export function inSharedDirectory(place: Placer, deps: Deps): Placer {
  const restricted = onSuitableNode(place, deps);
  return async (request, options) => {
    const { locales, ...withoutLocales } = request;
    if (locales?.warn === undefined) return await restricted(request, options);
    const placed = await restricted(withoutLocales, options);
    if (placed.kind !== "node") return placed;
    const difference = await localeDifference(locales, placed.member, deps.comparison);
    if (difference !== undefined) locales.warn(difference, placed.name);
    return placed;
  };
}

function onSuitableNode(place: Placer, deps: Deps): Placer {
  const { node, shared, allMembers } = deps;
  return async ({ ties, locales, ...request }, options) => {
    const directory =
      options.directory && shared.isShared(options.directory.path) ? options.directory : undefined;
    const ofLocales = new Set<string>();
    const finish = (placed: Place, reasons: readonly string[], stays: boolean): Place => {
      const last = reasons.at(-1) ?? "";
      const result = explained(
        ofLocales.has(last) ? { ...placed, otherLocale: last } : placed,
        reasons,
        stays,
      );
      if (result.kind === "home" && result.reason !== undefined) ties?.onStay?.(result.reason);
      return result;
    };
    const stay = async (reasons: readonly string[]): Promise<Place> =>
      finish(await place({ ...request, nodes: [node()] }, options), reasons, true);
    const checkTies = ties === undefined ? undefined : await tieCheck(ties, deps.comparison);
    if (typeof checkTies === "string") return await stay([checkTies]);
    const check: NodeCheck = async (other) => {
      const [isShared, difference, ofLocale] = await Promise.all([
        directory === undefined || shared.isSharedWith(other.member, directory.path),
        checkTies?.(other),
        locales && localeDifference(locales, other.member, deps.comparison),
      ]);
      if (!isShared) return `${directory?.path} is not shared with ${other.name}`;
      if (difference !== undefined || ofLocale === undefined) return difference;
      const reason = `${ofLocale} on ${other.name}`;
      ofLocales.add(reason);
      return reason;
    };
    const without = directory === undefined ? new Set<number>() : shared.knownWithout(directory.path);
    const reasons =
      without.size === 0
        ? []
        : [`${directory?.path} is not shared with ${without.size} of the other machines`];
    const mustStay = ties !== undefined || locales !== undefined || directory?.required === true;
    const leavesHead = mustStay && request.home === "prefer" && homeOf(deps)?.role === "head";
    for (let misses = 0; misses < maxMisses; misses += 1) {
      const nodes = without.size === 0 ? request.nodes : namesExcept(without, request.nodes, allMembers());
      if (nodes?.length === 0) break;
      const narrowed = nodes === undefined ? request : { ...request, nodes };
      const placed = leavesHead
        ? await placeUnlessFutile(place, narrowed, options, () =>
            commonMiss(awaitedNodes(narrowed, deps), check),
          )
        : await place(narrowed, options);
      if (typeof placed === "string") return await stay([placed]);
      // The nodes that are left in a range can be down or drained.
      if (placed.kind === "nowhere" && placed.ahead === undefined && without.size > 0 && !mustStay) break;
      if (placed.kind !== "node") return finish(placed, reasons, false);
      const reason = await check(placed);
      if (reason === undefined) return finish(placed, reasons, false);
      placed.end();
      without.add(placed.member);
      reasons.push(reason);
    }
    return mustStay ? await stay(reasons) : await place(request, options);
  };
}

function homeOf({ node, allMembers }: Deps): Member | undefined {
  const home = node();
  return allMembers().find(({ name }) => name === home);
}

/** Returns the first of the other machines that may take a waiting job when they have space for it. */
function awaitedNodes({ nodes, architecture = "any", uid }: PlacementRequest, deps: Deps): Member[] {
  const [home, named] = [deps.node(), nodes && new Set(nodes)];
  const isAwaited = (member: Member): boolean => {
    if (member.name === home || named?.has(member.name) === false || !canRun(member, architecture))
      return false;
    const load = deps.load(member.id);
    return (
      load !== undefined && stateRefusal({ ...member, state: load.state, load }, false, uid) === undefined
    );
  };
  return deps.allMembers().values().filter(isAwaited).take(maxMisses).toArray();
}

/** Returns the reason of the last node if none of them can run the job. */
async function commonMiss(nodes: readonly Member[], check: NodeCheck): Promise<string | undefined> {
  let reason: string | undefined;
  for (const { id, name } of nodes) {
    reason = await check({ member: id, name });
    if (reason === undefined) break;
  }
  return reason;
}

/** Adds the reasons for which nodes were left out. `stays`: they apply to all other nodes. */
function explained(placed: Place, reasons: readonly string[], stays: boolean): Place {
  const reason = reasons.at(-1);
  if (reason === undefined) return placed;
  const lines = stays
    ? [`must run on the home node: ${reason}`]
    : reasons.slice(-shownMisses).map((each) => `excluded: ${each}`);
  const why = (width?: number): string[] => [...lines, ...placed.why(width)];
  if (placed.kind === "nowhere") return { ...placed, why, message: `${placed.message}; ${reason}` };
  return placed.kind === "home" ? { ...placed, why, reason } : { ...placed, why };
}

function namesExcept(
  excluded: ReadonlySet<number>,
  wanted: readonly string[] | undefined,
  members: readonly Member[],
): string[] {
  const names = new Set(members.flatMap(({ id, name }) => (excluded.has(id) ? [name] : [])));
  return (wanted ?? members.map(({ name }) => name)).filter((name) => !names.has(name));
}
