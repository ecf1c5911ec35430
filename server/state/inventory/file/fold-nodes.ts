import { optionText } from "../../dhcp-options/option-text.ts";
import { type Ipv4, ipv4FromNumber, ipv4ToNumber } from "../../../base/lib/ipv4.ts";
import { limits } from "../../../base/lib/limits.ts";
import { nextMac } from "../../../base/lib/mac.ts";
import type { DescribedNode } from "../../model/description.ts";
import { nextRelayPort } from "../../model/machine-identity.ts";
import { isFixedAddress, mapAddresses, nextLinkAddress } from "../../model/settings/link-addresses.ts";
import { naturalOrder } from "../../../../common/natural-order.ts";

/** Nodes that are written as one: `range` is `n[001-016]`, the first is the one that the others count up from. */
export type NodeRun = { range: string; first: DescribedNode; count: number };

/** All nodes in their natural order, those that follow one another and count up in everything folded into one. */
export function foldNodes(nodes: readonly DescribedNode[]): NodeRun[] {
  const sorted = nodes.toSorted((one, other) => naturalOrder(one.name, other.name));
  const runs: NodeRun[] = [];
  for (let at = 0; at < sorted.length;) {
    const first = sorted[at] as DescribedNode;
    const alike = likeness(first, 0);
    let count = 1;
    for (let next = sorted[at + 1]; next !== undefined; next = sorted[at + count]) {
      if (count === limits.rangeNames || !follows(first, next, count) || likeness(next, count) !== alike)
        break;
      count += 1;
    }
    runs.push({ range: count === 1 ? first.name : rangeOf(first.name, count), first, count });
    at += count;
  }
  return runs;
}

/** Returns the range of `count` names that count up from the first. */
function rangeOf(first: string, count: number): string {
  const { before = "", digits = "", after = "" } = lastNumber.exec(first)?.groups ?? {};
  return `${before}[${digits}-${nextNumber(digits, count - 1)}]${after}`;
}

/** Returns what all nodes of a range have in common. Static addresses are counted back by `step`, to those of the first node. */
function likeness(node: DescribedNode, step: number): string {
  const { groups, image, loader, kernelArguments, options = [], settings, macs, ip, relayPort } = node;
  return JSON.stringify([
    groups,
    image,
    loader,
    kernelArguments,
    node.omittedKernelArguments,
    options.map(optionText),
    settings &&
      mapAddresses(settings, (text) => (isFixedAddress(text) ? (nextLinkAddress(text, -step) ?? "") : text)),
    macs.length,
    ip === undefined,
    node.unreadAddress,
    node.note,
    relayPort === undefined,
  ]);
}

/** True where the node is what the first one is, `step` places on; what cannot count up may not be there. */
function follows(first: DescribedNode, node: DescribedNode, step: number): boolean {
  const { uuid, clientIds = [], machineId, sshHostKey } = node;
  const isAlone = [first, node].some(
    (each) => (each.serial ?? each.uuid ?? each.machineId) !== undefined || (each.clientIds ?? []).length > 0,
  );
  if (
    isAlone ||
    uuid !== undefined ||
    clientIds.length > 0 ||
    machineId !== undefined ||
    sshHostKey !== undefined
  )
    return false;
  return (
    node.name === nextName(first.name, step) &&
    node.macs.every((mac, at) => {
      const start = first.macs[at];
      return start !== undefined && nextMac(start, step) === mac;
    }) &&
    (node.ip === undefined || first.ip === undefined || node.ip === nextIp(first.ip, step)) &&
    (node.relayPort === undefined ||
      first.relayPort === undefined ||
      nextRelayPort(first.relayPort, step) === node.relayPort)
  );
}

const lastNumber = /^(?<before>.*?)(?<digits>\d{1,15})(?<after>\D*)$/;

/** The last number of a name counts up, keeping its width. */
function nextName(name: string, step: number): string | undefined {
  const found = lastNumber.exec(name)?.groups;
  if (found === undefined) return undefined;
  const { before = "", digits = "", after = "" } = found;
  const counted = nextNumber(digits, step);
  return counted.length > 15 ? undefined : before + counted + after;
}

function nextNumber(digits: string, step: number): string {
  return String(Number(digits) + step).padStart(digits.startsWith("0") ? digits.length : 1, "0");
}

function nextIp(ip: Ipv4, step: number): Ipv4 | undefined {
  const value = ipv4ToNumber(ip) + step;
  return value < 2 ** 32 ? ipv4FromNumber(value) : undefined;
}
