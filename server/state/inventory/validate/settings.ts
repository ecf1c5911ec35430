import type { ValidationError } from "../../../base/lib/errors.ts";
import { formatIpv4Range, formatSubnet, type Ipv4, isIpv4, subnetContains } from "../../../base/lib/ipv4.ts";
import { mountsOf } from "../../model/mounts.ts";
import { type Network, poolOf } from "../../model/network.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import { checkAddresses, contains, type SaidAddress, saidAddresses } from "./addresses.ts";
import { isDeafToFirmware } from "./bonds.ts";
import { checkDisks } from "./disks.ts";
import { checkFiles } from "./files.ts";
import { checkFileSystems } from "./filesystems.ts";
import { checkHealthChecks } from "./health-checks.ts";
import { checkInfiniband } from "./infiniband.ts";
import { entriesOf, type Report } from "./report.ts";
import { checkLinks, portsOf } from "./links.ts";
import { checkMounts, type ExportingSite } from "./mounts.ts";
import { checkRootDisk } from "./root-disk.ts";
import { checkHostKeys } from "./sshd.ts";

/** What settings must fit besides themselves. */
export type CheckedSite = ExportingSite & {
  networks: readonly Pick<Network, "subnet" | "wire" | "pools" | "router">[];
  /** The head's own. */
  address: Ipv4;
  memberAddresses?: readonly Ipv4[];
};

const kept = new WeakMap<CheckedSite, WeakMap<EffectiveSettings, readonly ValidationError[]>>();

/** Validates effective settings, on their own and against the head's networks. The result is memoized per settings object. */
export function checkSettings(settings: EffectiveSettings, site: CheckedSite): readonly ValidationError[] {
  let ofSite = kept.get(site);
  if (ofSite === undefined) kept.set(site, (ofSite = new WeakMap()));
  let errors = ofSite.get(settings);
  if (errors === undefined) ofSite.set(settings, (errors = errorsOf(settings, site)));
  return errors;
}

function errorsOf(settings: EffectiveSettings, site: CheckedSite): ValidationError[] {
  const errors: ValidationError[] = [];
  const report: Report = (path, message, reason) => errors.push({ path, message, ...(reason && { reason }) });
  checkLinks(settings, report);
  checkInfiniband(settings, report);
  checkAddresses(settings, report);
  for (const address of saidAddresses(settings)) {
    const error = siteError(address, site);
    if (error !== undefined) report(address.path, `${address.text} ${error}`);
  }
  checkDisks(settings, report);
  checkFileSystems(settings, report);
  checkRootDisk(settings, report);
  checkMounts(settings, site, report);
  checkHealthChecks(settings, report);
  checkHostKeys(settings, report);
  checkFiles(settings, [...mountsOf(settings, site.exports ?? []).keys()], report);
  return errors;
}

/** What keeps an address from being one of the networks that the head serves. */
function siteError(
  address: SaidAddress,
  { networks, address: head, memberAddresses }: CheckedSite,
): string | undefined {
  const { ip } = address;
  if (!isIpv4(ip)) return undefined;
  const network = networks.find(({ subnet }) => subnetContains(subnet, ip));
  if (network === undefined) {
    const inside = networks.find(({ subnet }) => contains(address, subnet.base));
    return inside === undefined ? undefined : `overlaps the network ${formatSubnet(inside.subnet)}`;
  }
  if (address.bits !== network.subnet.bits)
    return `is in the network ${formatSubnet(network.subnet)} but has a different prefix length; use ${ip}/${network.subnet.bits}`;
  if (ip === head) return "is the head's own address";
  if (memberAddresses?.includes(ip) === true) return "is the address of a head or of the witness";
  if (ip === network.router) return "is the router's address";
  const pool = poolOf(ip, network);
  return pool === undefined
    ? undefined
    : `is in the DHCP pool ${formatIpv4Range(pool)}, which is reserved for unknown machines`;
}

/** The node that has the settings. */
export type CheckedMachine = { ip: Ipv4; macs: readonly string[] };

/** Validates settings against one node's address and MAC addresses. */
export function checkMachine(settings: EffectiveSettings, machine: CheckedMachine): ValidationError[] {
  const errors: ValidationError[] = [];
  const report: Report = (path, message, reason) =>
    errors.push({ path, message, ...(reason === undefined ? {} : { reason }) });
  const macs = new Set(machine.macs);
  for (const [name, { mac }] of entriesOf(settings.interfaces)) {
    if (mac !== undefined && !macs.has(mac.toLowerCase()))
      report(
        ["interfaces", name, "mac"],
        `${mac} is not one of the node's MAC addresses; add it to the node`,
        { code: "foreign-mac", mac },
      );
  }
  checkBootPort(settings, machine, report);
  checkOwnAddress(settings, machine, report);
  return errors;
}

/** Firmware boots by some port: with all of them in bonds that are deaf to it the node would never come up again. */
function checkBootPort(settings: EffectiveSettings, { ip, macs }: CheckedMachine, report: Report): void {
  const deaf = entriesOf(settings.bonds).filter(([, bond]) => isDeafToFirmware(bond));
  if (deaf.length === 0) return;
  const lost = new Set(deaf.flatMap(([, bond]) => portsOf(bond)));
  const interfaces = entriesOf(settings.interfaces);
  if (interfaces.some(([name]) => !lost.has(name))) return;
  const described = new Set(interfaces.map(([, { mac }]) => mac?.toLowerCase()));
  if (!described.has(undefined) && macs.some((mac) => !described.has(mac))) return;
  // The boot NIC need not be declared. It can be an on-board NIC beside a bonded card, or any NIC beside bonds for other networks.
  const bondsOnlyCards = interfaces.every(([, { card }]) => card !== undefined && card !== "onboard");
  const servesOtherNetworks = deaf.every(
    ([, bond]) =>
      bond.addresses !== undefined && !mayCarry(ip, bond.addresses) && !bond.addresses.includes("none"),
  );
  if (described.has(undefined) && (bondsOnlyCards || servesOtherNetworks)) return;
  for (const [name] of deaf) report(["bonds", name, "mode"], deafText);
}

const deafText =
  "the node has no NIC left to boot from: 802.3ad requires LACP, which boot firmware does not support. Set lacpFallback: true if the switch forwards traffic before it receives LACP (Arista port-channel lacp fallback, Juniper force-up, Cisco no lacp suspend-individual), or leave one NIC out of the bond";

/** Returns true if a link with these addresses gets the node's inventory address when the node boots through it. */
function mayCarry(ip: Ipv4, addresses: readonly string[] | undefined): boolean {
  return addresses?.some((text) => text === "dhcp" || text.startsWith(`${ip}/`)) ?? true;
}

/** The root is mounted from the node's inventory address. A boot NIC that is not declared gets it by DHCP; otherwise some link must have it. */
function checkOwnAddress(settings: EffectiveSettings, { ip, macs }: CheckedMachine, report: Report): void {
  const declared = new Set(entriesOf(settings.interfaces).map(([, { mac }]) => mac?.toLowerCase()));
  const declaresBootNic = macs.length > 0 && macs.every((mac) => declared.has(mac));
  if (!declaresBootNic) return;
  const tops = topLinks(settings);
  const [first] = tops;
  if (first === undefined) return;
  if (!tops.some(({ addresses }) => mayCarry(ip, addresses)))
    report(
      first.path,
      "no interface has the node's inventory address; on one interface, bond, VLAN or bridge, add dhcp to addresses or leave addresses unset",
    );
}

/** Returns the links that are not ports of a bond or a bridge. */
function topLinks({
  interfaces,
  bonds,
  vlans,
  bridges,
}: EffectiveSettings): { path: string[]; addresses: readonly string[] | undefined }[] {
  const parts = new Set([
    ...entriesOf(bonds).flatMap(([, bond]) => portsOf(bond)),
    ...entriesOf(bridges).flatMap(([, { ports = [] }]) => ports),
  ]);
  return entriesOf({ interfaces, bonds, vlans, bridges }).flatMap(([kind, section]) =>
    entriesOf<{ addresses?: readonly string[] }>(section)
      .filter(([name]) => !parts.has(name))
      .map(([name, { addresses }]) => ({ path: [kind, name, "addresses"], addresses })),
  );
}

/** Returns true if the node cannot boot through the declared links, because they lack its address or all require LACP. */
export function bootsFromUndeclaredNic(settings: EffectiveSettings, ip: Ipv4): boolean {
  const deafPorts = new Set(
    entriesOf(settings.bonds).flatMap(([, bond]) => (isDeafToFirmware(bond) ? portsOf(bond) : [])),
  );
  return (
    entriesOf(settings.interfaces).every(([name]) => deafPorts.has(name)) ||
    !topLinks(settings).some(({ addresses }) => mayCarry(ip, addresses))
  );
}
