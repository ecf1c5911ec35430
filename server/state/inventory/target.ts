import { pollSockets } from "../../base/lib/slices.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { DescribedNode, Description } from "../model/description.ts";
import { lineagesOf } from "../model/lineage.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import { privatePathsOf, withKeptSecrets } from "../model/settings/secret-files.ts";
import { asNode, type Change, type InventoryView, noChange } from "./change.ts";
import { freeIps, addressesInSettings } from "./free-addresses.ts";
import { continuedNodes, machineIdChooser } from "./identities.ts";
import { LiveDirectory } from "./live-directory.ts";
import { withMachine } from "./machines.ts";
import { describeNode, mergeGroup, mergeNode } from "./merge.ts";
import type { NewNode } from "../store/node-store.ts";
import { diffGroup, diffNode, isEmptyDiff } from "./diff.ts";
import { planServices, type ServiceChange } from "./service-change.ts";
import { below, ErrorList, type Report } from "./validate/report.ts";
import { siteFileUpdates } from "./site-file-change.ts";
import { secretMarker } from "./file-access.ts";

/** The change that leads to a desired state, and the resulting inventory. */
export type Target = Change &
  ServiceChange & {
    /** Nodes that are new have made-up numbers below zero in it. */
    directory: LiveDirectory;
    /** Files whose text is never shown. */
    secret: ReadonlySet<string>;
    /** The files whose text is not shown only because of the permissions of their sources. */
    ownerOnly?: ReadonlySet<string>;
    /** Names of the new nodes whose address was chosen by the plan. */
    chosenAddresses: ReadonlySet<string>;
  };

/** A desired node and the stored node that it matches. `before` is undefined for a new node. */
type Match = { desired: DescribedNode; before: ClusterNode | undefined };

/** Computes the change that leads to a desired state. `errors` are those that only the description shows. */
export async function planTarget(
  described: Description,
  view: InventoryView,
): Promise<{ target: Target; errors: readonly ValidationError[] }> {
  const { directory } = view;
  const owners = [...described.groups, ...described.nodes, ...directory.groups(), ...directory.nodes()];
  const secret = privatePathsOf(owners);
  const leftOut = described.hasSecrets === true ? new Set<string>() : secret;
  const errors = new ErrorList();
  const given = {
    groups: described.groups,
    matches: matchedNodes(described.nodes, directory.nodes()),
  };
  const wanted = described.merge === true ? withStored(given, view, errors.report) : given;
  const named = described.isFormer === true ? wanted.matches : withMachines(wanted.matches, described, view);
  const { siteFiles = directory.siteFiles() } = described;
  const wantedGroups = new Map(wanted.groups.map((group) => [group.name, group]));
  const mark = secretMarker(view, { lineage: lineagesOf((name) => wantedGroups.get(name)), siteFiles });
  const complete = <T extends Group | DescribedNode>(
    desired: T,
    before: Group | ClusterNode | undefined,
  ): T => (described.isFormer === true ? desired : mark(withSettings(desired, before, leftOut), before));
  const groups = wanted.groups.map((group) => complete(group, directory.group(group.name)));
  const ips = addressesOf(named, groups, view, errors.report);
  // The values that the file omits stay with the name, but the identity follows the machine.
  const pinned = new Map(
    described.nodes.flatMap(({ name, machineId }) => (machineId ? [[name, machineId]] : [])),
  );
  const entries = named.map((match) => ({
    ...match,
    isPinned: pinned.has(match.desired.name),
  }));
  const continued = continuedNodes(entries, directory);
  const matches = named.map(({ desired, before }, at) => ({
    desired: complete(desired, before),
    before: continued[at],
  }));
  const machineIdOf = machineIdChooser(view, [...pinned.values()]);
  const nodes = matches.map(({ desired, before }, at) =>
    before === undefined
      ? newNode(desired, pinned.get(desired.name) ?? machineIdOf(desired), ips[at], view)
      : changedNode(desired, before, ips[at]),
  );
  const chosenAddresses = new Set(
    named.flatMap(({ desired, before }) => ((desired.ip ?? before?.ip) === undefined ? [desired.name] : [])),
  );
  const ownerOnly = new Set(described.ownerOnly);
  const target = targetOf({ groups, nodes, matches, secret: secret.union(ownerOnly), chosenAddresses, view });
  target.directory.applySiteFiles(siteFiles);
  target.siteFiles = siteFileUpdates(directory.siteFiles(), siteFiles);
  await pollSockets();
  for (const { desired, before } of matches) checkIdentity(desired, before, errors.report);
  const services = planServices(described, { stored: directory, proposed: target.directory }, errors.report);
  return {
    target: { ...target, ...services, suspects: described.suspects, ownerOnly },
    errors: errors.list(),
  };
}

type Entries = { groups: readonly Group[]; matches: readonly Match[] };

/** Completes the entries of a partial description with the stored groups, nodes and fields that it omits. */
function withStored({ groups, matches }: Entries, { directory }: InventoryView, report: Report): Entries {
  const groupNames = new Set(groups.map(({ name }) => name));
  const nodeNames = new Set(matches.map(({ desired }) => desired.name));
  const matched = new Set(matches.map(({ before }) => before));
  const others = directory.nodes().filter((node) => !matched.has(node));
  for (const { name } of others.filter((node) => nodeNames.has(node.name)))
    report(
      ["node", name, "machineId"],
      "differs from that of the existing node, which a merge cannot remove",
    );
  return {
    groups: [
      ...directory.groups().filter(({ name }) => !groupNames.has(name)),
      ...groups.map((group) => mergeGroup(group, directory.group(group.name))),
    ],
    matches: [
      ...others
        .filter(({ name }) => !nodeNames.has(name))
        .map((before) => ({ desired: describeNode(before), before })),
      ...matches.map(({ desired, before }) => ({ desired: mergeNode(desired, before), before })),
    ],
  };
}

/** Completes the entries without MAC addresses from the machines that they name. */
function withMachines(
  matches: readonly Match[],
  { nodes, merge }: Description,
  view: InventoryView,
): Match[] {
  const byName = new Map<string, DescribedNode>();
  const listed = new Set<Mac>();
  for (const node of nodes) {
    byName.set(node.name, node);
    for (const mac of node.macs) listed.add(mac);
  }
  return matches.map(({ desired, before }) => {
    const entry = { given: byName.get(desired.name) ?? desired, before, isMerge: merge === true, listed };
    return { desired: withMachine(desired, entry, view), before };
  });
}

function withSettings<T extends Group | DescribedNode>(
  desired: T,
  before: Group | ClusterNode | undefined,
  leftOut: ReadonlySet<string>,
): T {
  const settings = withKeptSecrets(desired.settings, before?.settings, leftOut);
  return settings === desired.settings ? desired : { ...desired, settings };
}

/**
 * Finds the stored node that supplies each entry's omitted values: by machine ID if given, otherwise by name, then by serial number or MAC address, which detects
 * renames. A node with the same name but a different machine ID is a different node.
 */
function matchedNodes(desired: readonly DescribedNode[], nodes: readonly ClusterNode[]): Match[] {
  const left = new Set(nodes);
  const byId = new Map<string, ClusterNode>();
  const byName = new Map<string, ClusterNode>();
  for (const node of nodes) {
    byId.set(node.machineId, node);
    byName.set(node.name, node);
  }
  const found = new Map<DescribedNode, ClusterNode>();
  const match = (find: (node: DescribedNode) => ClusterNode | undefined): void => {
    for (const each of desired) {
      const node = found.has(each) ? undefined : find(each);
      if (node !== undefined && left.delete(node)) found.set(each, node);
    }
  };
  match(({ machineId }) => (machineId === undefined ? undefined : byId.get(machineId)));
  match(({ name, machineId }) => (machineId === undefined ? byName.get(name) : undefined));
  const byMac = new Map<string, ClusterNode>();
  const bySerial = new Map<string | undefined, ClusterNode>();
  for (const node of left) {
    if (node.serial !== undefined) bySerial.set(node.serial, node);
    for (const mac of node.macs) byMac.set(mac, node);
  }
  if (bySerial.size > 0)
    match(({ serial, machineId }) => (machineId === undefined ? bySerial.get(serial) : undefined));
  match(({ macs, machineId }) => {
    if (machineId !== undefined) return undefined;
    const owners = new Set(macs.flatMap((mac) => byMac.get(mac) ?? []));
    return owners.size === 1 ? [...owners][0] : undefined;
  });
  return desired.map((each) => ({ desired: each, before: found.get(each) }));
}

/** Returns each node's address: the desired one, its current one, or the lowest free one. */
function addressesOf(
  matches: readonly Match[],
  groups: readonly Group[],
  view: InventoryView,
  report: Report,
): (Ipv4 | undefined)[] {
  const { site, discovered, runningAt } = view;
  const ips = matches.map(({ desired, before }) => desired.ip ?? before?.ip);
  const without = matches.flatMap(({ desired }, at) => (ips[at] === undefined ? [{ desired, at }] : []));
  if (without.length === 0) return ips;
  if (site.dhcp.mode === "proxy") {
    for (const { desired } of without)
      report(
        ["node", desired.name],
        "needs an ip: in proxy mode, specify the address that the other DHCP server assigns to the node",
      );
    return ips;
  }
  const byName = new Map(groups.map((group) => [group.name, group]));
  const desired = matches.map((match) => match.desired);
  const said = addressesInSettings(desired, { lineage: lineagesOf((name) => byName.get(name)) });
  const taken = new Set<string | undefined>([...ips, ...said]);
  const seen = new Map(discovered.map((machine) => [machine.mac, machine.ip]));
  const near = without.map(({ desired }) =>
    desired.macs.map((mac) => seen.get(mac)).find((ip) => ip !== undefined),
  );
  const free = freeIps(
    near,
    new Set(without.flatMap(({ desired }) => desired.macs)),
    view,
    (ip) => taken.has(ip) || runningAt?.(ip) !== undefined,
    below(report, ["node", without[0]?.desired.name ?? ""]),
  );
  for (const [index, { at }] of without.entries()) ips[at] = free[index];
  return ips;
}

function newNode(
  desired: DescribedNode,
  machineId: string,
  ip: Ipv4 | undefined,
  view: InventoryView,
): NewNode {
  return {
    ...desired,
    ip: ip ?? ("" as Ipv4),
    machineId,
    sshHostKey: desired.sshHostKey ?? view.makeSshHostKey(),
    addedAtMs: view.nowMs,
  };
}

function changedNode(desired: DescribedNode, before: ClusterNode, ip: Ipv4 | undefined): ClusterNode {
  const { sshHostKey: _key, machineId: _id, ...values } = desired;
  const { id, machineId, sshPublicKey, addedAtMs } = before;
  return { ...values, ip: ip ?? before.ip, id, machineId, sshPublicKey, addedAtMs };
}

type TargetInput = {
  groups: readonly Group[];
  nodes: readonly (ClusterNode | NewNode)[];
  matches: readonly Match[];
  secret: ReadonlySet<string>;
  chosenAddresses: ReadonlySet<string>;
  view: InventoryView;
};

function targetOf({
  groups,
  nodes,
  matches,
  secret,
  chosenAddresses,
  view: { directory },
}: TargetInput): Target {
  const now = new LiveDirectory();
  now.applyGroups(groups);
  now.apply(nodes.map((node, at) => ("id" in node ? node : asNode(node, at))));
  const updated = nodes.map((after, at) => {
    const before = matches[at]?.before;
    if (before === undefined || !("id" in after)) return [];
    return isEmptyDiff(diffNode(before, after, secret)) ? [] : [{ before, after }];
  });
  const kept = new Set(matches.map(({ before }) => before));
  const names = new Set(groups.map((group) => group.name));
  return {
    ...noChange,
    checkedServices: [],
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
    chosenAddresses,
  };
}

/** What a node keeps as long as it is there. */
function checkIdentity(desired: DescribedNode, before: ClusterNode | undefined, report: Report): void {
  if (before === undefined) return;
  const { name, sshHostKey } = desired;
  if (sshHostKey !== undefined && sshHostKey.publicKey.trim() !== before.sshPublicKey.trim())
    report(
      ["node", name, "sshHostKey"],
      `${before.name} already has a different SSH host key, which cannot be changed; remove sshHostKey from this entry`,
    );
}
