import type { FieldPath, ValidationError } from "../../../base/lib/errors.ts";
import type { Owner } from "../../model/description.ts";
import { namesText } from "../../model/names-text.ts";
import { effectiveSettings, settingOrigins } from "../../model/settings/effective.ts";
import {
  allGroup,
  allIsImplied,
  groupLevels,
  type Lineage,
  lineagesOf,
  loopFrom,
} from "../../model/lineage.ts";
import type { ClusterNode, Group } from "../../model/node.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import { saidAddresses } from "./addresses.ts";
import { checkMachine, type CheckedSite, checkSettings } from "./settings.ts";

export type CheckedNode = Pick<ClusterNode, "name" | "ip" | "macs" | "groups" | "settings">;

/** An inventory as it would be. */
export type Proposed = {
  groups: readonly Group[];
  nodes: readonly CheckedNode[];
  site: CheckedSite;
  /** Selects the nodes to validate (default: all). The other nodes still count for conflicts, such as duplicate addresses. */
  touched?: (node: CheckedNode) => boolean;
  /** Returns true for an error that the node has already. It is not reported, so that it does not block other changes. */
  isExisting?: (node: CheckedNode, error: ValidationError) => boolean;
  /** The directory's, where the groups are as they are there; absent: made of `groups`. */
  lineage?: (groups: readonly string[]) => Lineage;
};

/** Validates the groups and the effective settings of an inventory. Each error belongs to the node or group that sets the value. */
export function inventoryErrors(proposed: Proposed): ValidationError[] {
  const groups = new Map(proposed.groups.map((group) => [group.name, group]));
  const directory = { lineage: proposed.lineage ?? lineagesOf((name) => groups.get(name)) };
  const errors = new Collector();
  checkGroups(groups, errors);
  const touched = proposed.nodes.filter((node) => proposed.touched?.(node) ?? true);
  const shared = ownersKept(directory);
  for (const node of touched) {
    for (const name of node.groups) {
      const message = listedGroupError(name, groups);
      if (message !== undefined)
        errors.add({ kind: "node", name: node.name }, ["groups"], { message }, node.name);
    }
    const settings = effectiveSettings(node, directory);
    for (const error of [...checkSettings(settings, proposed.site), ...checkMachine(settings, node)]) {
      if (proposed.isExisting?.(node, error) === true) continue;
      errors.add(shared(node, settings, error), ["settings", ...error.path], error, node.name);
    }
  }
  for (const { node, error } of sharedAddresses(proposed, new Set(touched), directory)) {
    const owner = shared(node, effectiveSettings(node, directory), error);
    errors.add(owner, ["settings", ...error.path], error, node.name);
  }
  return errors.list();
}

const allHasNoParents = "the group all cannot inherit from a group, because it comes after all others";

/** Returns why a node or group cannot list this group, or undefined if it can. */
function listedGroupError(name: string, groups: ReadonlyMap<string, Group>): string | undefined {
  if (name === allGroup) return allIsImplied;
  return groups.has(name) ? undefined : `there is no group ${name}`;
}

function checkGroups(groups: ReadonlyMap<string, Group>, errors: Collector): void {
  const { hasLoop } = groupLevels([...groups.values()]);
  const inLoops = new Set<string>();
  for (const { name, groups: parents = [] } of groups.values()) {
    for (const parent of parents) {
      const message = name === allGroup ? allHasNoParents : listedGroupError(parent, groups);
      if (message !== undefined) errors.add({ kind: "group", name }, ["groups"], { message });
    }
    const loop = !hasLoop || inLoops.has(name) ? undefined : loopFrom(name, (each) => groups.get(each));
    if (loop === undefined) continue;
    for (const each of loop) inLoops.add(each);
    errors.add({ kind: "group", name }, ["groups"], { message: `inherits from itself: ${loop.join(" > ")}` });
  }
}

type Lineages = { lineage: (groups: readonly string[]) => Lineage };

/** Finds the node or group that sets an invalid value, once for all nodes with the same settings. */
function ownersKept(
  directory: Lineages,
): (node: CheckedNode, settings: EffectiveSettings, error: ValidationError) => Owner {
  const kept = new Map<EffectiveSettings, ReturnType<typeof settingOrigins>>();
  return (node, settings, { path }) => {
    let origins = kept.get(settings);
    if (origins === undefined) kept.set(settings, (origins = settingOrigins(node, directory)));
    const near = origins.filter((origin) => isPrefix(path, origin.path) || isPrefix(origin.path, path));
    const layers = ["node", ...directory.lineage(node.groups).map(({ from }) => from)];
    const from = layers.find((layer) => near.some((origin) => origin.from === layer)) ?? "node";
    return from === "node"
      ? { kind: "node", name: node.name }
      : { kind: "group", name: from.slice("group ".length).split(" > ").at(-1) ?? "" };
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
): { node: CheckedNode; error: ValidationError }[] {
  const holders = new Map<string, { node: CheckedNode; path: readonly string[] }[]>();
  for (const node of nodes) {
    for (const { ip, path } of saidAddresses(effectiveSettings(node, directory))) {
      const known = holders.get(ip);
      if (known === undefined) holders.set(ip, [{ node, path }]);
      else if (known.at(-1)?.node !== node) known.push({ node, path });
    }
  }
  if (holders.size === 0) return [];
  const own = new Map<string, CheckedNode>();
  for (const node of nodes) if (holders.has(node.ip)) own.set(node.ip, node);
  const shared = [...holders].map(([ip, some]) => {
    const owner = own.get(ip);
    const all = new Set([...(owner === undefined ? [] : [owner]), ...some.map(({ node }) => node)]);
    if (all.size < 2 || ![...all].some((node) => touched.has(node))) return [];
    const message = `${ip} would be assigned to more than one node: ${namesText([...all].map(({ name }) => name))}`;
    return some
      .filter(({ node }) => node !== owner)
      .map(({ node, path }) => ({ node, error: { path, message } }));
  });
  return shared.flat();
}

/** Collects each error once. An error in a group's value lists the nodes that it affects. */
class Collector {
  readonly #errors = new Map<string, ValidationError & { nodes: string[] }>();

  add(
    { kind, name }: Owner,
    field: FieldPath,
    { message, reason }: Omit<ValidationError, "path">,
    node?: string,
  ): void {
    const path = [kind, name, ...field];
    const key = JSON.stringify([path, message]);
    let error = this.#errors.get(key);
    if (error === undefined)
      this.#errors.set(
        key,
        (error = { path, message, ...(reason === undefined ? {} : { reason }), nodes: [] }),
      );
    if (kind === "group" && node !== undefined && error.nodes.at(-1) !== node) error.nodes.push(node);
  }

  list(): ValidationError[] {
    return [...this.#errors.values()].map(({ nodes, ...error }) => {
      if (nodes.length === 0) return error;
      const affected = namesText(nodes);
      const reason = error.reason === undefined ? {} : { reason: { ...error.reason, affected } };
      return { path: error.path, message: `${error.message} (${affected})`, ...reason };
    });
  }
}
