import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { mapInSlices } from "../../base/lib/slices.ts";
import type { AddNodesRequest } from "../model/change-requests.ts";
import type { Directory } from "../model/directory.ts";
import { bracketedRange } from "../model/host-name.ts";
import { rejection } from "../model/inventory-errors.ts";
import { nodeNamed } from "../model/node-lookup.ts";
import { expandNewNames } from "../model/node-range.ts";
import type { ClusterNode } from "../model/node.ts";
import type { NewNode } from "../store/node-store.ts";
import type { InventoryView } from "./change.ts";
import { withCountedAddresses } from "./counted-addresses.ts";
import { commonEditor, type CommonValues, validateGroupNames } from "./edit.ts";
import { freeIps, addressesInSettings } from "./free-addresses.ts";
import { machineIdChooser } from "./identities.ts";
import { checkDiskSerials, copyOf, withOwnMacs } from "./like-node.ts";
import { editedGroups, withNodeArguments } from "./list-edits.ts";
import { withOwnContents } from "./node-files.ts";
import { readNote } from "./note.ts";
import { expandPerNodeFields } from "./per-node.ts";
import { addressError } from "./validate/change.ts";
import { below, ErrorList, type Report } from "./validate/report.ts";
import { secretMarker } from "./file-access.ts";

/** Returns the nodes that a request would add, with its errors. @throws AppError("invalid") if the nodes cannot be computed */
export async function planNewNodes(
  request: AddNodesRequest,
  view: InventoryView,
): Promise<{ added: NewNode[]; errors: ValidationError[] }> {
  const errors = new ErrorList();
  const { report } = errors;

  const names = expandRange(request.range, view.directory, report);
  const perNode = expandPerNodeFields(request, names.length, report);
  const discovered = discoveredMacs(request, names.length, view, below(report, ["fromDiscovered"]));
  const ips =
    request.ip === undefined
      ? chooseAddresses(discovered, perNode.macs, names.length, view, below(report, ["ip"]))
      : perNode.ips;
  validateGroupNames(request, view, report);
  const original = request.like === undefined ? undefined : nodeNamed(request.like, view.directory);
  const shared = sharedValues(request, original, view, report);
  const note = readNote(request.note, report);

  // Each node needs an SSH host key, so a large request with errors fails before the keys are generated.
  if (names.length > limits.errors) {
    checkManyAddresses(ips ?? [], view, report);
    errors.throwIfAny(rejection.addNodes(request.range));
  }

  const chooseMachineId = machineIdChooser(view);
  const mark = secretMarker(view);
  const added = await mapInSlices(names, (name, index) => {
    const macs = [...perNode.macs(index), ...discovered.slice(index, index + 1)];
    const identifiers = { macs, ...perNode.identity(index) };
    const node = {
      name,
      ...identifiers,
      ...note,
      // A missing address has been reported, so a node without one is never returned.
      ip: ips?.[index] ?? ("" as Ipv4),
      ...withCountedAddresses(shared, index, report),
      machineId: chooseMachineId(identifiers),
      sshHostKey: view.makeSshHostKey(),
      addedAtMs: view.nowMs,
    };
    const complete = withOwnContents(node, request.nodeFiles, report);
    return withOwnMacs(complete === node ? node : mark(complete), original);
  });

  if (ips === undefined) errors.throwIfAny(rejection.addNodes(request.range));
  return { added, errors: errors.list() };
}

/** Returns the names of the new nodes. @throws AppError("invalid") if the range is malformed or too large */
function expandRange(range: string, directory: Directory, report: Report): readonly string[] {
  checkBrackets(range);
  const names = expandNewNames(range, { blanks: true });
  const total = directory.nodes().length + names.length;
  if (total > limits.nodes)
    throw new AppError(
      "invalid",
      `cannot add ${names.length} nodes: a total of ${total} ${exceedsLimit(limits.nodes, "nodes")}`,
    );
  if (names.length === 0) report(["name"], `the range ${range} is empty`);
  return names;
}

/** Rejects a range in xCAT's notation, such as n01-n16. It is also a valid host name, and would silently add one node. */
function checkBrackets(range: string): void {
  for (const item of range.split(/[,\s]/)) {
    const bracketed = bracketedRange(item.trim());
    if (bracketed === undefined) continue;
    throw new AppError("invalid", `${item.trim()} looks like a range without brackets`, {
      hint: `${bracketed}, or ${item.trim().replace(/\d+$/, "[$&]")} for a single node with this name`,
    });
  }
}

/** Returns the MAC of one discovered machine for each node, or none unless the request has `fromDiscovered`. */
function discoveredMacs(
  { fromDiscovered: wanted }: AddNodesRequest,
  count: number,
  view: InventoryView,
  report: Report,
): Mac[] {
  if (wanted === undefined) return [];
  const unknown = view.discovered
    .map(({ mac }) => mac)
    .filter((mac) => view.directory.byMac(mac) === undefined);
  if (wanted === true) {
    if (unknown.length < count)
      report([], `too few discovered machines: ${unknown.length} found, ${count} needed`);
    else if (count === 1 && unknown.length > 1)
      report([], `${unknown.length} machines were discovered; specify one of ${unknown.join(", ")}`);
    return unknown.slice(0, count);
  }
  if (wanted.length !== count)
    report([], `expected one MAC address per node (${count}), found ${wanted.length}`);
  return wanted.filter((mac, index) => {
    if (unknown.includes(mac)) return true;
    const owner = view.directory.byMac(mac);
    report(
      [String(index)],
      owner === undefined
        ? `${mac} is not the MAC address of a discovered machine`
        : `${mac} is already used by ${owner.name}`,
    );
    return false;
  });
}

/**
 * Returns an address for each node, or undefined after an error. The head chooses free ones if it is the DHCP server.
 * In proxy mode they are the addresses that the other DHCP server gave to the discovered machines.
 */
function chooseAddresses(
  discovered: readonly Mac[],
  givenMacs: (index: number) => readonly Mac[],
  count: number,
  view: InventoryView,
  report: Report,
): readonly Ipv4[] | undefined {
  const { site, directory, runningAt } = view;
  const leases = new Map<Mac | undefined, Ipv4 | undefined>(view.discovered.map(({ mac, ip }) => [mac, ip]));
  const leasedIps = Array.from({ length: count }, (_, index) => leases.get(discovered[index]));
  if (site.dhcp.mode === "server") {
    const ipsInSettings = addressesInSettings(directory.nodes(), directory);
    const isTaken = (ip: Ipv4): boolean =>
      (directory.byIp(ip) ?? runningAt?.(ip)) !== undefined || ipsInSettings.has(ip);
    const ownMacs = leasedIps.map((_, index) => givenMacs(index));
    return freeIps(leasedIps, new Set(ownMacs.flat()), view, isTaken, report);
  }
  if (leasedIps.every((ip) => ip !== undefined)) return leasedIps;
  report([], "is required in proxy mode; specify the address that the other DHCP server assigns to the node");
  return undefined;
}

/** Returns the values that all new nodes get: those of the node that the request copies, if any, with the request's on top. */
function sharedValues(
  request: AddNodesRequest,
  original: ClusterNode | undefined,
  view: InventoryView,
  report: Report,
): CommonValues & Pick<ClusterNode, "groups"> {
  const copied = original && copyOf(original, view.directory).values;
  const groups = editedGroups(copied?.groups ?? [], request, view.directory);
  const applyRequest = commonEditor(request, view, report);
  const values = applyRequest(copied ?? { kernelArguments: [] });
  const shared = secretMarker(view)(withNodeArguments({ ...values, groups }, request, view));
  if (original !== undefined) checkDiskSerials(shared.settings, original, report);
  return shared;
}

/** Reports unusable addresses as one error if they are too many to list. */
function checkManyAddresses(ips: readonly Ipv4[], { site }: InventoryView, report: Report): void {
  const messages = ips.map((ip) => addressError(ip, site)).filter((message) => message !== undefined);
  if (messages.length > limits.errors)
    report(
      ["ip"],
      `${messages.length} of the ${ips.length} addresses cannot be used, for example: ${messages.at(-1)}`,
    );
}
