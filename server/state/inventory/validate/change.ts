import type { FieldPath, ValidationError } from "../../../base/lib/errors.ts";
import { formatIpv4Range, type Ipv4, subnetContains } from "../../../base/lib/ipv4.ts";
import type { Mac } from "../../../base/lib/mac.ts";
import { referenceLengthError } from "../../model/image-reference.ts";
import type { Directory } from "../../model/directory.ts";
import { type Lineage, lineagesOf } from "../../model/lineage.ts";
import { clientIdText, relayPortText } from "../../model/machine-identity.ts";
import { namesText } from "../../model/names-text.ts";
import { networkOf, poolOf, subnetsText } from "../../model/network.ts";
import { type ClusterNode, type Group, nameClash } from "../../model/node.ts";
import { bmcReservation } from "../../model/settings/bmc.ts";
import { effectiveSettings } from "../../model/settings/effective.ts";
import type { NewNode } from "../../store/node-store.ts";
import type { Change, InventoryView, NodeUpdate, Site } from "../change.ts";
import { isSameSettings } from "../diff.ts";
import { type CheckedNode, inventoryErrors } from "./inventory.ts";
import { below, ErrorList, type Report } from "./report.ts";
import { checkMachine, checkSettings } from "./settings.ts";
import { sizeErrors } from "./size.ts";
import { validateKernelArguments, validateText } from "./text.ts";
import { checkChangedFiles } from "./changed-files.ts";
import { withAllTemplates } from "../file-access.ts";

/**
 * Validates a change, whether it comes from a request, a cluster file or a rollback: single values, then uniqueness, then effective
 * settings. Error paths start with `node` or `group` and the name. What the change does not touch is not validated again.
 *
 * A cluster file describes the whole inventory and passes it as `result`. Then any of its nodes can be reported for a duplicate, and the
 * settings of every updated node are validated. A rollback also passes `restores`: it may bring back text that was once accepted.
 */
export function validateChange(
  change: Change,
  view: InventoryView,
  result?: Directory,
  restores = false,
): ValidationError[] {
  const errors = new ErrorList();
  const { report } = errors;
  const proposed =
    result === undefined
      ? withChange(view.directory, change)
      : { groups: result.groups(), nodes: result.nodes(), lineage: result.lineage };
  const tooLarge = sizeErrors(proposed, view.directory);
  if (tooLarge.length > 0) return tooLarge;
  for (const { before, after } of change.savedGroups) {
    const own = below(report, ["group", after.name]);
    if (after.settings?.bmc?.mac !== undefined) own(["settings", "bmc", "mac"], "can be set only on a node");
    validateChangedValues(before, after, view, own);
  }
  const nodes = [...change.added.map((after) => ({ before: undefined, after })), ...change.updated];
  for (const { before, after } of nodes) {
    const own = below(report, ["node", after.name]);
    const message = after.ip === before?.ip ? undefined : addressError(after.ip, view.site);
    if (message !== undefined) own(["ip"], message);
    const bmcMessage = bmcReservationError(after, view.site);
    if (bmcMessage !== undefined && bmcMessage !== (before && bmcReservationError(before, view.site)))
      own(["settings", "bmc", "address"], bmcMessage);
    validateChangedValues(before, after, view, own);
  }
  const newNames = nodes.flatMap(({ before, after }) => (after.name === before?.name ? [] : after.name));
  if (!restores && newNames.length > 0) validateNewNames(new Set(newNames), proposed, report);
  if (!restores) validateText(change, view, proposed.lineage, report);
  const { updated, savedGroups, added, removedGroups, suspects = [] } = change;
  const others = [savedGroups, added, removedGroups, change.siteFiles];
  if (!restores && (updated.some(affectsSettings) || others.some(({ length }) => length > 0))) {
    const siteFiles = withAllTemplates(result ?? view.directory, view.site).siteFiles();
    checkChangedFiles(
      withAllTemplates(view.directory, view.site),
      { ...proposed, siteFiles },
      suspects,
      report,
    );
  }
  if (result === undefined) {
    const moved = change.updated.filter(({ before, after }) => identityKey(before) !== identityKey(after));
    const replaced = new Set(moved.map(({ before }) => before));
    const claimants = [...change.added, ...moved.map(({ after }) => after)];
    validateUnique(claimants, { directory: view.directory, replaced }, report);
  } else {
    // Unchanged nodes claim their values first, so that a conflict is reported at the entry that causes it.
    const changed = new Set(nodes.map(({ after }) => after.name));
    const ordered = result
      .nodes()
      .toSorted((a, b) => Number(changed.has(a.name)) - Number(changed.has(b.name)));
    validateUnique(ordered, undefined, report);
  }
  return [...errors.list(), ...validateSettings(change, view, proposed, result !== undefined)];
}

/** Returns why no node may have this address. An empty address has already been reported as missing. */
export function addressError(ip: Ipv4, site: Site): string | undefined {
  if (ip === "") return undefined;
  const network = networkOf(ip, site.networks);
  if (network === undefined) return `${ip} is not a host address in ${subnetsText(site.networks)}`;
  const pool = poolOf(ip, network);
  if (pool !== undefined)
    return `${ip} is in the DHCP pool ${formatIpv4Range(pool)}, which is reserved for unknown machines; choose another address, or move or split the pool in the configuration`;
  if (ip === site.address) return `${ip} is the head's own address`;
  if (site.memberAddresses?.includes(ip) === true) return `${ip} is the address of a head or of the witness`;
  return ip === network.router ? `${ip} is the router's address` : undefined;
}

/** Returns why DHCP must not give a node's BMC its reserved address. A BMC may be on a network that the head does not serve. */
export function bmcReservationError(node: Claimant, site: Site): string | undefined {
  const ip = bmcReservation(node)?.ip;
  if (ip === undefined) return undefined;
  const [name] = Object.entries(site.switches ?? {}).find(([, { address }]) => address === ip) ?? [];
  if (name !== undefined) return `${ip} is the address of the switch ${name}`;
  const { management: other } = site;
  const served: Site =
    other !== undefined && subnetContains(other.subnet, ip)
      ? { ...site, address: other.address, networks: [{ ...other, wire: "", pools: other.pool ?? [] }] }
      : site;
  return networkOf(ip, served.networks) === undefined ? undefined : addressError(ip, served);
}

/** Validates the values that both nodes and groups have. */
export function validateValues(
  { image, kernelArguments = [] }: { image?: string | null | undefined; kernelArguments?: readonly string[] },
  view: InventoryView,
  report: Report,
): void {
  if (typeof image === "string" && !view.hasImage(image))
    report(["image"], referenceLengthError(image) ?? `there is no image ${image} (provision list-images)`);
  validateKernelArguments(kernelArguments, [], report);
}

type Values = Pick<Group, "image" | "settings">;

function validateChangedValues(
  before: Values | undefined,
  after: Values,
  view: InventoryView,
  report: Report,
): void {
  const image = after.image === before?.image ? undefined : after.image;
  validateValues({ image }, view, report);
  for (const [name, address] of Object.entries(after.settings?.hosts ?? {})) {
    if (address === null || address === before?.settings?.hosts?.[name]) continue;
    // A resolver ignores the case of a name.
    const lower = name.toLowerCase();
    const message = view.directory.byName(lower)
      ? `${name} is the name of a node`
      : nameClash(lower, view.headName);
    if (message !== undefined) report(["settings", "hosts", name], message);
  }
}

/** Reports new names of nodes that the setting `hosts` has too. /etc/hosts would give such a name two addresses. */
function validateNewNames(
  names: ReadonlySet<string>,
  { groups, nodes }: ProposedInventory,
  report: Report,
): void {
  for (const [kind, owners] of [
    ["group", groups],
    ["node", nodes],
  ] as const)
    for (const owner of owners)
      for (const [name, address] of Object.entries(owner.settings?.hosts ?? {})) {
        if (address === null || !names.has(name)) continue;
        const message = `${name} is also in the setting hosts of ${kind} ${owner.name}; unset hosts.${name} there first`;
        report(["node", name, "name"], message);
      }
}

function identityKey(node: ClusterNode): string {
  const { name, ip, macs, serial, uuid, clientIds = [], relayPort } = node;
  return JSON.stringify([name, ip, macs, serial, uuid, clientIds, relayPort, bmcReservation(node)]);
}

type Claimant = ClusterNode | NewNode;

/** A value that only one node may have. `find` looks up the stored node that has it. */
type Claim = { path: FieldPath; label: string; find?: (directory: Directory) => ClusterNode | undefined };

function macClaim(path: FieldPath, mac: Mac): Claim {
  return { path, label: `MAC ${mac}`, find: (all) => all.byMac(mac) ?? all.byBmc(mac) };
}

function addressClaim(path: FieldPath, ip: Ipv4): Claim {
  return { path, label: `address ${ip}`, find: (all) => all.byIp(ip) ?? all.byBmc(ip) };
}

function* claims(node: Claimant): Generator<Claim> {
  const { macs, serial, uuid, clientIds = [], relayPort, ip, machineId } = node;
  for (const [index, mac] of macs.entries()) yield macClaim(["macs", String(index)], mac);
  if (serial !== undefined)
    yield { path: ["serial"], label: `serial number ${serial}`, find: (all) => all.bySerial(serial) };
  if (uuid !== undefined)
    yield { path: ["uuid"], label: `UUID ${uuid}`, find: (all) => all.byIdentifier(uuid) };
  for (const [index, id] of clientIds.entries()) {
    const label = `client identifier ${clientIdText(id)}`;
    yield { path: ["clientIds", String(index)], label, find: (all) => all.byIdentifier(id) };
  }
  if (relayPort !== undefined) {
    const label = `relay port ${relayPortText(relayPort)}`;
    yield { path: ["relayPort"], label, find: (all) => all.byIdentifier(relayPort) };
  }
  if (ip !== "") yield addressClaim(["ip"], ip);
  const bmc = bmcReservation(node);
  if (bmc !== undefined) {
    yield macClaim(["settings", "bmc", "mac"], bmc.mac);
    yield addressClaim(["settings", "bmc", "address"], bmc.ip);
  }
  yield { path: ["machineId"], label: `machine id ${machineId}` };
}

/** Reports values that one of `nodes` shares with an earlier one, or with a stored node that is not replaced. */
function validateUnique(
  nodes: readonly Claimant[],
  stored: { directory: Directory; replaced: ReadonlySet<ClusterNode> } | undefined,
  report: Report,
): void {
  const storedOwner = (find: Claim["find"]): ClusterNode | undefined => {
    const node = stored === undefined ? undefined : find?.(stored.directory);
    return node === undefined || stored?.replaced.has(node) === true ? undefined : node;
  };
  const taken = new Set(nodes.flatMap(({ name }) => storedOwner((all) => all.byName(name))?.name ?? []));
  if (taken.size > 0) report(["name"], `already in the inventory: ${namesText([...taken])}`);
  const owners = new Map<string, Claimant>();
  for (const node of nodes) {
    if (taken.has(node.name)) continue;
    const own = below(report, ["node", node.name]);
    for (const { path, label, find } of claims(node)) {
      const owner = storedOwner(find) ?? owners.get(label);
      if (owner === undefined) owners.set(label, node);
      else if (owner === node) own(path, `${label} is listed twice`, { code: "listed-twice", value: label });
      else if (owner.name !== node.name)
        own(path, `${label} is already used by ${owner.name}`, {
          code: "already-used",
          value: label,
          owner: owner.name,
        });
    }
  }
}

/** Validates the effective settings of nodes that are new, are updated, or inherit from a changed group. */
function validateSettings(
  change: Change,
  { directory, site }: InventoryView,
  { groups, nodes, lineage }: ProposedInventory,
  isWhole: boolean,
): ValidationError[] {
  const updated = isWhole ? change.updated : change.updated.filter(affectsSettings);
  const changed = new Set([...change.added, ...updated.map(({ after }) => after)].map(({ name }) => name));
  const groupsChanged =
    change.removedGroups.length > 0 ||
    change.savedGroups.some(
      ({ before, after }) =>
        (before?.groups ?? []).join() !== (after.groups ?? []).join() ||
        !isSameSettings(before?.settings, after.settings),
    );
  // The rest takes time in proportion to the size of the inventory.
  if (changed.size === 0 && !groupsChanged) return [];
  const differs = new Map<Lineage, boolean>();
  const inheritsChange = (node: CheckedNode): boolean => {
    const after = lineage(node.groups);
    const known = differs.get(after) ?? !isSameLineage(directory.lineage(node.groups), after);
    differs.set(after, known);
    return known;
  };
  const touched = (node: CheckedNode): boolean =>
    changed.has(node.name) || (groupsChanged && inheritsChange(node));
  return inventoryErrors({
    groups,
    nodes,
    site,
    lineage,
    touched,
    isExisting: existingErrors(change, directory, site),
  });
}

/** Returns a test for errors in effective settings that a node had before the change. */
function existingErrors(
  { updated }: Change,
  directory: Directory,
  site: Site,
): (node: CheckedNode, error: ValidationError) => boolean {
  const renamed = new Map(updated.map(({ before, after }) => [after.name, before]));
  return ({ name }, { path, message }) => {
    const before = renamed.get(name) ?? directory.byName(name);
    if (before === undefined) return false;
    const settings = effectiveSettings(before, directory);
    return [...checkSettings(settings, site), ...checkMachine(settings, before)].some(
      (error) => error.message === message && error.path.join() === path.join(),
    );
  };
}

/** A new image, for example, is no reason to validate a node's network settings again. */
function affectsSettings({ before, after }: NodeUpdate): boolean {
  return (
    before.settings !== after.settings ||
    before.ip !== after.ip ||
    before.groups.join() !== after.groups.join() ||
    before.macs.join() !== after.macs.join()
  );
}

type ProposedInventory = {
  groups: readonly Group[];
  nodes: readonly Claimant[];
  lineage: Directory["lineage"];
};

/** Returns the groups and nodes after a change that removes nothing, without building their indexes. */
function withChange(directory: Directory, { added, updated, savedGroups }: Change): ProposedInventory {
  const saved = new Map(savedGroups.map(({ after }) => [after.name, after]));
  const replacements = new Map(updated.map(({ before, after }) => [before, after]));
  return {
    groups: [...saved.values(), ...directory.groups().filter(({ name }) => !saved.has(name))],
    nodes: [...directory.nodes().map((node) => replacements.get(node) ?? node), ...added],
    lineage:
      saved.size === 0 ? directory.lineage : lineagesOf((name) => saved.get(name) ?? directory.group(name)),
  };
}

function isSameLineage(before: Lineage, after: Lineage): boolean {
  return (
    before.length === after.length &&
    before.every(({ group }, index) => {
      const other = after[index]?.group;
      return group.name === other?.name && isSameSettings(group.settings, other.settings);
    })
  );
}
