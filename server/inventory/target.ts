import type { ValidationError } from "../lib/errors.ts";
import type { Ipv4 } from "../lib/ipv4.ts";
import { mapInSteps, type Steps } from "../lib/steps.ts";
import type { DescribedNode, Description } from "../model/description.ts";
import { lineagesOf } from "../model/lineage.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import { secretPathsOf, withKeptSecrets } from "../model/settings/secret-files.ts";
import { asNode, type Change, type InventoryView } from "./change.ts";
import { freeIps, saidIps } from "./free-addresses.ts";
import { LiveDirectory } from "./live-directory.ts";
import type { NewNode } from "../store/node-store.ts";
import { diffGroup, diffNode, isEmptyDiff } from "./diff.ts";
import { validateChange } from "./validate/change.ts";
import { below, ErrorList, type Report } from "./validate/report.ts";

/** A description as it would be carried out: what comes, goes and changes, and the inventory as it would be then. */
export type Target = Change & {
  /** Nodes that are new have made-up numbers below zero in it. */
  directory: LiveDirectory;
  /** Files whose text is never shown. */
  secret: ReadonlySet<string>;
};

/** A node that is there, and what is told of it; `before` undefined: it is new. */
type Match = { told: DescribedNode; before: ClusterNode | undefined };

/** What a description makes of the inventory, and everything that is wrong with it. The inventory stays as it is meanwhile. */
export function* planTarget(
  described: Description,
  view: InventoryView,
): Steps<{ target: Target; faults: readonly ValidationError[] }> {
  const { directory } = view;
  const secret = secretPathsOf([
    ...described.groups,
    ...described.nodes,
    ...directory.groups(),
    ...directory.nodes(),
  ]);
  const leftOut = described.hasSecrets === true ? new Set<string>() : secret;
  const groups = described.groups.map((group) => withSettings(group, directory.group(group.name), leftOut));
  const matches = matchedNodes(described.nodes, directory.nodes());
  const errors = new ErrorList();
  const ips = yield* addressesOf(matches, groups, view, errors.report);
  const nodes = yield* mapInSteps(matches, ({ told, before }, at) =>
    before === undefined
      ? newNode(told, ips[at], view)
      : changedNode(withSettings(told, before, leftOut), before, ips[at]),
  );
  const target = yield* targetOf({ groups, nodes, matches, secret, view });
  const found = yield* validateChange(target, view, target.directory);
  for (const { told, before } of matches) checkIdentity(told, before, errors.report);
  return { target, faults: [...errors.list(), ...found] };
}

function withSettings<T extends Group | DescribedNode>(
  told: T,
  before: Group | ClusterNode | undefined,
  leftOut: ReadonlySet<string>,
): T {
  const settings = withKeptSecrets(told.settings, before?.settings, leftOut);
  return settings === told.settings ? told : { ...told, settings };
}

/**
 * By the machine id that is told; else by name; what is left of both by a port: a machine that has another name now is the same machine. A node of a name
 * that is there with another machine id is another node.
 */
function matchedNodes(told: readonly DescribedNode[], nodes: readonly ClusterNode[]): Match[] {
  const left = new Set(nodes);
  const byId = new Map(nodes.map((node) => [node.machineId, node]));
  const byName = new Map(nodes.map((node) => [node.name, node]));
  const found = new Map<DescribedNode, ClusterNode>();
  const match = (find: (node: DescribedNode) => ClusterNode | undefined): void => {
    for (const each of told) {
      if (found.has(each)) continue;
      const node = find(each);
      if (node === undefined || !left.delete(node)) continue;
      found.set(each, node);
    }
  };
  match(({ machineId }) => (machineId === undefined ? undefined : byId.get(machineId)));
  match(({ name, machineId }) => (machineId === undefined ? byName.get(name) : undefined));
  const byMac = new Map([...left].flatMap((node) => node.macs.map((mac) => [mac, node] as const)));
  match(({ macs, machineId }) => {
    if (machineId !== undefined) return undefined;
    const owners = new Set(macs.flatMap((mac) => byMac.get(mac) ?? []));
    return owners.size === 1 ? [...owners][0] : undefined;
  });
  return told.map((each) => ({ told: each, before: found.get(each) }));
}

/** Of each node in turn: the one told, the one it has, or the lowest that is free. */
function* addressesOf(
  matches: readonly Match[],
  groups: readonly Group[],
  { site, discovered }: InventoryView,
  report: Report,
): Steps<(Ipv4 | undefined)[]> {
  const ips = matches.map(({ told, before }) => told.ip ?? before?.ip);
  const without = matches.flatMap(({ told }, at) => (ips[at] === undefined ? [{ told, at }] : []));
  if (without.length === 0) return ips;
  if (site.dhcp.mode === "proxy") {
    for (const { told } of without)
      report(
        ["node", told.name],
        "needs an ip: in proxy mode, specify the address that the other DHCP server assigns to the node",
      );
    return ips;
  }
  const byName = new Map(groups.map((group) => [group.name, group]));
  const told = matches.map((match) => match.told);
  const said = yield* saidIps(told, { lineage: lineagesOf((name) => byName.get(name)) });
  const taken = new Set<string | undefined>([...ips, ...said]);
  const seen = new Map(discovered.map((machine) => [machine.mac, machine.ip]));
  const near = without.map(({ told }) =>
    told.macs.map((mac) => seen.get(mac)).find((ip) => ip !== undefined),
  );
  const free = freeIps(
    near,
    site,
    (ip) => taken.has(ip),
    below(report, ["node", without[0]?.told.name ?? ""]),
  );
  for (const [index, { at }] of without.entries()) ips[at] = free[index];
  return ips;
}

function newNode(told: DescribedNode, ip: Ipv4 | undefined, view: InventoryView): NewNode {
  return {
    ...told,
    ip: ip ?? ("" as Ipv4),
    machineId: told.machineId ?? view.makeMachineId(),
    sshHostKey: told.sshHostKey ?? view.makeSshHostKey(),
    addedAtMs: view.nowMs,
  };
}

function changedNode(told: DescribedNode, before: ClusterNode, ip: Ipv4 | undefined): ClusterNode {
  const { sshHostKey: _key, machineId: _id, ...values } = told;
  const { id, machineId, sshPublicKey, addedAtMs } = before;
  return { ...values, ip: ip ?? before.ip, id, machineId, sshPublicKey, addedAtMs };
}

type Parts = {
  groups: readonly Group[];
  nodes: readonly (ClusterNode | NewNode)[];
  matches: readonly Match[];
  secret: ReadonlySet<string>;
  view: InventoryView;
};

function* targetOf({ groups, nodes, matches, secret, view: { directory } }: Parts): Steps<Target> {
  const now = new LiveDirectory();
  now.applyGroups(groups);
  now.apply(nodes.map((node, at) => ("id" in node ? node : asNode(node, at))));
  yield;
  const updated = yield* mapInSteps(nodes, (after, at) => {
    const before = matches[at]?.before;
    if (before === undefined || !("id" in after)) return [];
    return isEmptyDiff(diffNode(before, after, secret)) ? [] : [{ before, after }];
  });
  const kept = new Set(matches.map(({ before }) => before));
  const names = new Set(groups.map((group) => group.name));
  return {
    added: nodes.filter((node) => !("id" in node)) as NewNode[],
    updated: updated.flat(),
    removed: directory.nodes().filter((node) => !kept.has(node)),
    savedGroups: groups.flatMap((after) => {
      const before = directory.group(after.name);
      return isEmptyDiff(diffGroup(before, after, secret)) ? [] : [{ before, after }];
    }),
    removedGroups: directory.groups().filter((group) => !names.has(group.name)),
    directory: now,
    secret,
  };
}

/** What a node keeps as long as it is there. */
function checkIdentity(told: DescribedNode, before: ClusterNode | undefined, report: Report): void {
  if (before === undefined) return;
  const { name, sshHostKey } = told;
  if (sshHostKey !== undefined && sshHostKey.publicKey.trim() !== before.sshPublicKey.trim())
    report(["node", name, "sshHostKey"], `${before.name} already has a different SSH host key, which cannot be changed; remove sshHostKey from this entry`);
}
