import { readIpv4 } from "../../base/lib/read-address.ts";
import type { DescribedNode, Description } from "../../state/model/description.ts";
import type { Group } from "../../state/model/node.ts";
import { parseBmcAddress } from "../../state/model/settings/bmc-address.ts";
import { bmcAddressError } from "../../state/model/settings/bmc.ts";
import { readSettings } from "../../state/model/settings/settings.ts";
import { takeBmcHosts } from "./bmc-hosts.ts";
import { type Draft, itemOf, type Machine, newMachine, type SharedValues } from "./draft.ts";
import { mergeMachines } from "./merge-machines.ts";
import { assignNames, nameInOrder, splitName } from "./node-names.ts";
import { changed, irrelevant, lost, reasons } from "./report.ts";

const unresolved = lost(
  "the address is a host name that the files do not define; import a hosts file together with them",
);
const withoutAddress = changed(
  "has no address in the files, so apply assigns a free one to a new node; if it is in a hosts file, import that file too",
);
const unassigned = lost(
  "this variable seems to hold the node's address; see provision help import for how to assign or ignore it",
);
const anonymous = lost("has no name, address or identifier");
const unusedHost = lost("no machine in the other files has this name or address");
const invalidBmc = lost("is not a valid value for a BMC");
const sharedBmc = lost(
  "these nodes have the same BMC; give each its own bmc.address or bmc.port, or a bmc.system and a driver that uses it",
);
const fromLease = changed("a dynamic lease became a node with a fixed address");
const unusedLease = irrelevant("dynamic leases are not imported when the files also define hosts");

/**
 * Turns the entries of all files into nodes and groups: resolves names, merges entries and resolves conflicts. `files` are in the
 * order of the arguments. Also returns the names of the nodes by the file that has them first.
 */
export function finish(
  draft: Draft,
  files: readonly string[],
  names: string | undefined,
): { description: Description; namesByFile: ReadonlyMap<string, string[]> } {
  const entries = entriesOf(draft).filter((entry) => {
    const { name, macs, clientIds, ip, addressName, uuid, relayPort } = entry;
    const isKnown =
      name !== "" ||
      entry.isDelivered === true ||
      entry.continues !== undefined ||
      macs.length + clientIds.length > 0 ||
      (ip ?? addressName ?? uuid ?? relayPort) !== undefined;
    if (!isKnown) draft.note(entry.place, "this entry", anonymous);
    return isKnown;
  });
  setPositions(entries, files);
  for (const entry of entries) resolve(entry, draft);
  for (const { place, ...values } of draft.groups.values()) draft.checkDecoded(values, place);
  // The entry that another one continues is in the list itself.
  for (const { place, continues: _above, ...values } of entries) draft.checkDecoded(values, place);
  const machines = mergeMachines(entries, draft.report);
  for (const machine of machines) resolveByOwnName(machine, draft);
  // A second pass finds the conflicts among addresses that were just resolved.
  const merged = draft.hosts.records.length === 0 ? machines : mergeMachines(machines, draft.report);
  const { nodes, records } = takeBmcHosts(merged, draft);
  reportHostRecords(nodes, new Set([...merged, ...records].map(({ ip }) => ip)), draft);
  if (names !== undefined) nameInOrder(nodes, names, draft.report);
  assignNames(nodes, draft.report);
  for (const node of nodes) {
    reportGaps(node, draft);
    keepBmc(node, draft);
  }
  reportSharedBmcs(nodes, draft);
  const byFile = Map.groupBy(nodes, ({ place }) => place.file);
  return {
    description: { groups: [...draft.groups.values()].map(groupOf), nodes: nodes.map(nodeOf) },
    namesByFile: new Map([...byFile].map(([file, own]) => [file, own.map(({ name }) => name)])),
  };
}

/** An included file has the position of the file that was read before it. */
function setPositions(entries: readonly Machine[], files: readonly string[]): void {
  const ranks = new Map(files.map((file, index) => [file, index]));
  let rank = 0;
  for (const [index, entry] of entries.entries()) {
    rank = ranks.get(entry.place.file) ?? rank;
    entry.position = rank * entries.length + index;
  }
}

/** The head refuses to switch such nodes, so whatever tells them apart has not been imported. */
function reportSharedBmcs(nodes: readonly Machine[], draft: Draft): void {
  const byBmc = Map.groupBy(nodes, ({ bmc, settings }) => {
    const { address, port, system } = settings?.bmc ?? {};
    const parsed = bmc.address === undefined ? undefined : parseBmcAddress(address ?? "");
    return parsed && `${parsed.host} ${parsed.port ?? port} ${parsed.isUrl ? system : ""}`;
  });
  for (const [key, [first, ...others]] of byBmc)
    if (key !== undefined && first !== undefined && others.length > 0)
      draft.note(first.place, [first, ...others].map(({ name }) => name).join(" "), sharedBmc);
}

/** Reports the names and addresses in hosts files that no node has. `used` has the addresses of the nodes and their BMCs. */
function reportHostRecords(nodes: readonly Machine[], used: ReadonlySet<unknown>, draft: Draft): void {
  const labelOf = (name: string): string => splitName(name).label;
  const byAddress = new Map(nodes.map((node) => [node.ip, node]));
  const labels = new Set(nodes.map(({ name }) => labelOf(name)));
  // `cn01-ib` is a further address of `cn01`.
  const isOfNode = (name: string): boolean =>
    labels.has(labelOf(name)) || labels.has(labelOf(name).replace(/-[a-z]+\d?$/, ""));
  for (const { place, ip, names } of draft.hosts.records) {
    const node = byAddress.get(ip);
    if (!used.has(ip))
      draft.note(place, `${names[0]} ${ip}`, names.some(isOfNode) ? reasons.secondAddress : unusedHost);
    else if (node !== undefined)
      for (const name of names)
        if (labelOf(name) !== labelOf(node.name)) draft.note(place, itemOf(node, name), reasons.otherName);
  }
}

/** Machines take precedence over leases, and leases over the lines of a hosts file. */
function entriesOf(draft: Draft): readonly Machine[] {
  const { machines, hosts } = draft;
  // A machine that has moved to another address may still have its old lease, which comes first.
  const leases = [...new Map(draft.leases.map((lease) => [lease.macs[0] ?? lease, lease])).values()];
  const byLabel = Map.groupBy(leases.length === 0 ? [] : machines, ({ name }) => splitName(name).label);
  // A lease may be the only source of the MAC address of a machine that another file names.
  const completes = ({ name }: Machine): boolean =>
    name !== "" && byLabel.get(splitName(name).label)?.every(({ macs }) => macs.length === 0) === true;
  const areAlone = machines.length === 0;
  for (const lease of leases) {
    const isUsed = areAlone || completes(lease);
    draft.note(lease.place, itemOf(lease, lease.ip ?? ""), isUsed ? fromLease : unusedLease);
    if (isUsed) draft.add(lease);
  }
  if (machines.length === 0)
    for (const { place, ip, names } of hosts.records) draft.add({ ...newMachine(place, names[0]), ip });
  return machines;
}

function resolve(entry: Machine, draft: Draft): void {
  const { addressName } = entry;
  if (addressName !== undefined) {
    const named = draft.hosts.addressOf(addressName);
    entry.ip = (entry.prefersOwnName === true ? draft.hosts.addressOf(entry.name) : undefined) ?? named;
    if (entry.ip !== named) draft.note(entry.place, itemOf(entry, addressName), reasons.secondAddress);
    if (entry.ip === undefined) {
      entry.unreadAddress = addressName;
      draft.note(entry.place, addressName, unresolved);
    }
  }
  if (entry.name === "" && entry.ip !== undefined) entry.name = draft.hosts.nameOf(entry.ip) ?? "";
}

function resolveByOwnName(machine: Machine, { hosts }: Draft): void {
  if (machine.name === "" || (machine.ip ?? machine.unreadAddress) !== undefined) return;
  machine.ip = hosts.addressOf(machine.name);
  if (machine.ip === undefined) machine.unreadAddress = hosts.unreadableAddressOf(machine.name);
}

function reportGaps(machine: Machine, draft: Draft): void {
  const { place, name, ip, unreadAddress, addressVariable } = machine;
  if (ip !== undefined || unreadAddress !== undefined) return;
  if (addressVariable === undefined) return draft.note(place, name, withoutAddress);
  machine.unreadAddress = addressVariable;
  draft.note(place, addressVariable, unassigned);
}

/** Moves the valid values of a machine's BMC into its settings. */
function keepBmc(machine: Machine, draft: Draft): void {
  for (const [field, value = ""] of Object.entries(machine.bmc)) {
    if (value === "") continue;
    // Other programs store the prefix length with the address.
    const text = field === "address" ? (readIpv4(value).value ?? value) : value;
    const read = readSettings({ bmc: { [field]: field === "port" ? Number(text) : text } });
    const isRounded = field === "password" && /^\d[.,]\d+E\+\d+$/.test(text);
    if ("errors" in read || isRounded || (field === "address" && bmcAddressError(text) !== undefined))
      draft.note(
        machine.place,
        `${machine.name} BMC ${field}${field === "password" ? "" : ` ${value}`}`,
        invalidBmc,
      );
    else machine.settings = { ...machine.settings, bmc: { ...read.settings.bmc, ...machine.settings?.bmc } };
  }
}

function sharedOf({
  image,
  loader,
  kernelArguments,
  omittedKernelArguments = [],
  options,
  settings,
}: SharedValues): Omit<Group, "name" | "groups"> {
  const sorted = [...options.values()].sort((left, right) => left.code - right.code);
  return {
    ...(image === undefined ? {} : { image }),
    ...(loader === undefined ? {} : { loader }),
    kernelArguments,
    ...(omittedKernelArguments.length === 0 ? {} : { omittedKernelArguments }),
    ...(sorted.length === 0 ? {} : { options: sorted }),
    ...(settings === undefined ? {} : { settings }),
  };
}

function groupOf(group: SharedValues & { name: string }): Group {
  const { name, groups } = group;
  return { name, ...(groups.length === 0 ? {} : { groups }), ...sharedOf(group) };
}

function nodeOf(machine: Machine): DescribedNode {
  const { name, macs, ip, unreadAddress, serial, uuid, clientIds, relayPort, groups, machineId, sshHostKey } =
    machine;
  return {
    name,
    macs,
    ...(ip === undefined ? {} : { ip }),
    ...(unreadAddress === undefined ? {} : { unreadAddress }),
    ...(serial === undefined ? {} : { serial }),
    ...(uuid === undefined ? {} : { uuid }),
    ...(clientIds.length === 0 ? {} : { clientIds }),
    ...(relayPort === undefined ? {} : { relayPort }),
    ...(machine.note === undefined ? {} : { note: machine.note }),
    groups,
    ...sharedOf(machine),
    ...(machineId === undefined ? {} : { machineId }),
    ...(sshHostKey === undefined ? {} : { sshHostKey }),
  };
}
