import type { Fault } from "../../lib/errors.ts";
import { atOnce, type Steps } from "../../lib/steps.ts";
import { effectiveSettings, settingOrigins } from "../../model/settings/effective.ts";
import { type Lineage, lineagesOf, loopFrom } from "../../model/lineage.ts";
import { foldNames } from "../../model/node-range.ts";
import type { ClusterNode, Group } from "../../model/node.ts";
import { pathText } from "../../model/settings/path.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import { saidAddresses } from "./addresses.ts";
import type { Finding } from "./finding.ts";
import { checkMachine, type CheckedSite, checkSettings } from "./settings.ts";

export type CheckedNode = Pick<ClusterNode, "name" | "ip" | "macs" | "groups" | "settings">;

/** An inventory as it would be. */
export type Proposed = {
  groups: readonly Group[];
  nodes: readonly CheckedNode[];
  site: CheckedSite;
  /** Whose faults are told; absent: all nodes'. The others count where they have what these want, such as addresses. */
  touched?: (node: CheckedNode) => boolean;
  /** The directory's, where the groups are as they are there; absent: made of `groups`. */
  lineage?: (groups: readonly string[]) => Lineage;
};

/** A fault, and who says what is at fault. */
export type InventoryFault = {
  owner: { group: string } | { node: string };
  /** Within the group or the node: `["settings", "bonds", "bond0", "ports"]`, `["groups"]`. */
  path: readonly string[];
  message: string;
  /** The nodes for which it is one; none: it is the group's own. */
  nodes: readonly string[];
};

/** Everything that is wrong with a proposed inventory's settings and groups, each once, by whom it is said. Reads nothing else and throws nothing. */
export function checkInventory(proposed: Proposed): InventoryFault[] {
  return atOnce(inventoryFaults(proposed));
}

/** The same in steps, a node each. */
export function* inventoryFaults(proposed: Proposed): Steps<InventoryFault[]> {
  const groups = new Map(proposed.groups.map((group) => [group.name, group]));
  const directory = { lineage: proposed.lineage ?? lineagesOf((name) => groups.get(name)) };
  const faults = new Collector();
  checkGroups(groups, faults);
  const touched = proposed.nodes.filter((node) => proposed.touched?.(node) ?? true);
  const shared = ownersKept(directory);
  for (const node of touched) {
    for (const name of node.groups) {
      if (!groups.has(name))
        faults.add({ node: node.name }, ["groups"], `there is no group ${name}`, node.name);
    }
    const settings = effectiveSettings(node, directory);
    for (const finding of [...checkSettings(settings, proposed.site), ...checkMachine(settings, node)]) {
      faults.add(shared(node, settings, finding), ["settings", ...finding.path], finding.message, node.name);
    }
    yield;
  }
  for (const { node, finding } of sharedAddresses(proposed, new Set(touched), directory)) {
    const owner = shared(node, effectiveSettings(node, directory), finding);
    faults.add(owner, ["settings", ...finding.path], finding.message, node.name);
  }
  return faults.list();
}

/** The same as a command tells them: of nodes that have one fault alike, the names folded. */
export function faultTexts(faults: readonly InventoryFault[]): Fault[] {
  const alike = Map.groupBy(faults, ({ owner, path, message }) =>
    JSON.stringify(["group" in owner ? owner.group : null, path, message]),
  );
  return [...alike.values()].flatMap((some) => {
    const [first] = some;
    if (first === undefined) return [];
    const { owner, path, message } = first;
    const nodes = foldNames(some.flatMap((each) => each.nodes));
    const place = path[0] === "settings" ? pathText(path.slice(1)) : path.join(".");
    return "group" in owner
      ? [
          {
            place: `group ${owner.group}: ${place}`,
            message: nodes === "" ? message : `${message} (${nodes})`,
          },
        ]
      : [{ place: `${nodes}: ${place}`, message }];
  });
}

function checkGroups(groups: ReadonlyMap<string, Group>, faults: Collector): void {
  const inLoops = new Set<string>();
  for (const { name, groups: parents = [] } of groups.values()) {
    for (const parent of parents) {
      if (!groups.has(parent)) faults.add({ group: name }, ["groups"], `there is no group ${parent}`);
    }
    const loop = inLoops.has(name) ? undefined : loopFrom(name, (each) => groups.get(each));
    if (loop === undefined) continue;
    for (const each of loop) inLoops.add(each);
    faults.add({ group: name }, ["groups"], `inherits from itself: ${loop.join(" > ")}`);
  }
}

type Owner = InventoryFault["owner"];
type Lineages = { lineage: (groups: readonly string[]) => Lineage };

/** Who says what is at fault; for nodes that have the very same settings it is found out once. */
function ownersKept(
  directory: Lineages,
): (node: CheckedNode, settings: EffectiveSettings, finding: Finding) => Owner {
  const kept = new Map<EffectiveSettings, ReturnType<typeof settingOrigins>>();
  return (node, settings, { path }) => {
    let origins = kept.get(settings);
    if (origins === undefined) kept.set(settings, (origins = settingOrigins(node, directory)));
    const near = origins.filter((origin) => isPrefix(path, origin.path) || isPrefix(origin.path, path));
    const layers = ["node", ...directory.lineage(node.groups).map(({ from }) => from)];
    const from = layers.find((layer) => near.some((origin) => origin.from === layer)) ?? "node";
    return from === "node"
      ? { node: node.name }
      : { group: from.slice("group ".length).split(" > ").at(-1) ?? "" };
  };
}

function isPrefix(prefix: readonly string[], path: readonly string[]): boolean {
  return prefix.length <= path.length && prefix.every((key, index) => path[index] === key);
}

/** Addresses that more than one node would have, where a touched one is among them. */
function sharedAddresses(
  { nodes }: Proposed,
  touched: ReadonlySet<CheckedNode>,
  directory: Lineages,
): { node: CheckedNode; finding: Finding }[] {
  const holders = new Map<string, { node: CheckedNode; path: readonly string[] }[]>();
  for (const node of nodes) {
    for (const { ip, path } of saidAddresses(effectiveSettings(node, directory))) {
      const known = holders.get(ip);
      if (known === undefined) holders.set(ip, [{ node, path }]);
      else if (known.every((each) => each.node !== node)) known.push({ node, path });
    }
  }
  if (holders.size === 0) return [];
  const own = new Map<string, CheckedNode>();
  for (const node of nodes) if (holders.has(node.ip)) own.set(node.ip, node);
  return [...holders].flatMap(([ip, some]) => {
    const owner = own.get(ip);
    const all = new Set([...(owner === undefined ? [] : [owner]), ...some.map(({ node }) => node)]);
    if (all.size < 2 || ![...all].some((node) => touched.has(node))) return [];
    const message = `${ip} would be the address of ${foldNames([...all].map(({ name }) => name))}`;
    return some
      .filter(({ node }) => node !== owner)
      .map(({ node, path }) => ({ node, finding: { path, message } }));
  });
}

/** Each fault once, with all nodes that it concerns where a group says it. */
class Collector {
  readonly #faults = new Map<string, InventoryFault & { nodes: string[] }>();

  add(owner: Owner, path: readonly string[], message: string, node?: string): void {
    const key = JSON.stringify([owner, path, message]);
    let fault = this.#faults.get(key);
    if (fault === undefined) this.#faults.set(key, (fault = { owner, path, message, nodes: [] }));
    if (node !== undefined && fault.nodes.at(-1) !== node) fault.nodes.push(node);
  }

  list(): InventoryFault[] {
    return [...this.#faults.values()];
  }
}
