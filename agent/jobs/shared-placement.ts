import type { Member } from "../../common/membership.ts";
import type { SharedDirectories } from "../shared/shared-directories.ts";
import type { Placer } from "./home.ts";

/** After this many selected nodes without the job's directory, the search ends. */
const maxMisses = 32;

/**
 * Restricts placement to the nodes that share the job's working directory. If the user has selected the nodes and none
 * of them shares it, the job runs on one of them anyway.
 */
export function inSharedDirectory(
  place: Placer,
  deps: { node: string; shared: SharedDirectories; allMembers: () => readonly Member[] },
): Placer {
  const { node, shared, allMembers } = deps;
  return async (request, options) => {
    const { directory } = options;
    if (directory === undefined || !shared.isShared(directory.path)) return await place(request, options);
    const without = shared.knownWithout(directory.path);
    for (let misses = 0; misses < maxMisses; misses += 1) {
      const nodes = without.size === 0 ? request.nodes : namesExcept(without, request.nodes, allMembers());
      if (nodes?.length === 0) break;
      const placed = await place(nodes === undefined ? request : { ...request, nodes }, options);
      if (placed.kind !== "node" || (await shared.isSharedWith(placed.member, directory.path))) return placed;
      placed.end();
      without.add(placed.member);
    }
    return await place(directory.required ? { ...request, nodes: [node] } : request, options);
  };
}

function namesExcept(
  excluded: ReadonlySet<number>,
  wanted: readonly string[] | undefined,
  members: readonly Member[],
): string[] {
  const names = new Set(members.flatMap(({ id, name }) => (excluded.has(id) ? [name] : [])));
  return (wanted ?? members.map(({ name }) => name)).filter((name) => !names.has(name));
}
