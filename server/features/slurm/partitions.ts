import { orUndefined } from "../../base/lib/errors.ts";
import { type Comparison, memberChange } from "../../state/inventory/outcomes.ts";
import type { Directory } from "../../state/model/directory.ts";
import { joinedGroups } from "../../state/model/lineage.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { MemberChange } from "../../state/model/responses/changes.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { SlurmCluster } from "./cluster.ts";
import { expandHostList, isDefaultsName, pairsOf, parseConf } from "./conf-syntax.ts";

/** Returns the changed members of the partitions that exist before a change. */
export function partitionMembers(cluster: SlurmCluster, { stored, proposed }: Comparison): MemberChange[] {
  if (proposed === stored) return [];
  const after = partitionsOf(cluster, proposed);
  return [...partitionsOf(cluster, stored)].flatMap(([name, nodes]) =>
    memberChange("partition", name, nodes, after.get(name) ?? nodes),
  );
}

/** Returns the inventory's nodes in each partition of the head's controller. The partitions of another controller are not known. */
function partitionsOf(cluster: SlurmCluster, directory: Directory): Map<string, ClusterNode[]> {
  const partitions = new Map<string, ClusterNode[]>();
  if (!cluster.runsController) return partitions;
  const members = directory.nodes().filter((node) => cluster.roleOf(node, directory) === "compute");
  const sets = new Map<string, readonly string[]>();
  const withFeatures = (expression: string): string[] => {
    const wanted = expression.match(/[\w.-]+/g) ?? [];
    const quantifier = expression.includes("&") ? "every" : "some";
    return members
      .filter((node) => wanted[quantifier]((feature) => featuresOf(node, directory).includes(feature)))
      .map(({ name }) => name);
  };
  const namesIn = (list: string): string[] => {
    const features = list.match(/(?<=feature\{)[^}]*/g) ?? [];
    const plain = list.replaceAll(/\w+\{[^}]*\},?/g, "").replace(/,$/, "");
    const named = (orUndefined(() => expandHostList(plain)) ?? []).flatMap((name) => sets.get(name) ?? name);
    return [
      ...(/^all$/i.test(list) ? members.map(({ name }) => name) : named),
      ...features.flatMap(withFeatures),
    ];
  };
  const { records } = parseConf(cluster.siteConf({ directory }).text);
  for (const pairs of records) {
    const [name, nodes = "", feature = ""] = ["nodeset", "nodes", "feature"].map((key) => pairs.get(key));
    if (name !== undefined) sets.set(name, [...namesIn(nodes), ...withFeatures(feature)]);
  }
  let defaultNodes = "";
  for (const pairs of records) {
    const [name, nodes = defaultNodes] = [pairs.get("partitionname"), pairs.get("nodes")];
    if (name === undefined) continue;
    const names = new Set(namesIn(nodes));
    if (isDefaultsName(name)) defaultNodes = nodes;
    else
      partitions.set(
        name,
        members.filter((node) => names.has(node.name)),
      );
  }
  return partitions.size > 0 ? partitions : partitions.set("main", members);
}

/** A node's groups are its features, unless its parameters name others. */
function featuresOf(node: ClusterNode, directory: Directory): readonly string[] {
  const own = pairsOf(effectiveSettings(node, directory).slurm?.parameters?.join(" ") ?? "");
  return (
    (own.get("features") ?? own.get("feature"))?.split(",") ?? joinedGroups(directory.lineage(node.groups))
  );
}
