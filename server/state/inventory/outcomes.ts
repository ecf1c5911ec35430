import type { Directory } from "../model/directory.ts";
import { existingNodesOfRange } from "../model/node-lookup.ts";
import type { ClusterNode } from "../model/node.ts";
import type { MemberChange, NodeFileChange, PlanResponse } from "../model/responses/changes.ts";
import type { Change } from "./change.ts";

// A change can act through a template, a range or a feature in any way, so its effects are found by comparing the results.

/** `names` has the new name for each old one, if the change renames nodes or groups. */
export type Comparison = {
  change: Change;
  stored: Directory;
  proposed: Directory;
  names?: ReadonlyMap<string, string> | undefined;
};

/** `beyondNames` has the nodes whose file may differ in more than the names that a rename replaces. */
export type FileOutcome = NodeFileChange & { beyondNames: readonly string[] };

/** These are the results that other features derive from an inventory. */
export type DerivedResults = {
  changedFiles: (comparison: Comparison) => Promise<FileOutcome[]>;
  /** Returns the services and partitions whose nodes differ. */
  members: (comparison: Comparison) => MemberChange[];
};

export type Outcomes = { shown: Pick<PlanResponse, "nodeFiles" | "members">; files: readonly FileOutcome[] };

/** Returns what a change does to the files of nodes, and to the members of services and partitions. */
export async function outcomesOf(comparison: Comparison, results: DerivedResults): Promise<Outcomes> {
  const files = comparison.proposed === comparison.stored ? [] : await results.changedFiles(comparison);
  const members = results.members(comparison);
  const nodeFiles = files.map(({ beyondNames: _nodes, ...file }) => file);
  return {
    shown: { ...(nodeFiles.length > 0 && { nodeFiles }), ...(members.length > 0 && { members }) },
    files,
  };
}

/** Returns the changed members of the services that exist before and after a change. */
export function serviceMembers({ change, stored, proposed }: Comparison): MemberChange[] {
  return stored.services().flatMap((service) => {
    const { name } = service;
    if (change.removedServices.some((removed) => removed.name === name)) return [];
    const { nodes } = change.savedServices.find(({ after }) => after.name === name)?.after ?? service;
    if (nodes === service.nodes && stored === proposed) return [];
    const [before, after] = [
      existingNodesOfRange(service.nodes, stored),
      existingNodesOfRange(nodes, proposed),
    ];
    return memberChange("service", name, before, after);
  });
}

/** A renamed node is still the same member. */
export function memberChange(
  kind: MemberChange["kind"],
  name: string,
  before: readonly ClusterNode[],
  after: readonly ClusterNode[],
): MemberChange[] {
  const onlyIn = (nodes: readonly ClusterNode[], others: readonly ClusterNode[]): string[] => {
    const ids = new Set(others.map(({ id }) => id));
    return nodes.filter(({ id }) => !ids.has(id)).map((node) => node.name);
  };
  const [joined, left] = [onlyIn(after, before), onlyIn(before, after)];
  return joined.length + left.length === 0 ? [] : [{ kind, name, joined, left, count: after.length }];
}
