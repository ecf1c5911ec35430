import type { Mac } from "../lib/mac.ts";
import { type Draft, itemOf, type Machine } from "./draft.ts";
import { infinibandSettings } from "./infiniband.ts";
import { describeLinks, type Link } from "./link-settings.ts";
import { changed, lost, reasons } from "./report.ts";

/** Returns the kind of a network device from another program's name for it, or else from the device's name. */
export function linkKind(type: string, name: string): Link["kind"] {
  if (/infiniband|ipoib|omnipath/i.test(type) || (type === "" && /^ib(?:p?\d|s\d)/.test(name)))
    return "infiniband";
  if (/^(?:bond|bridge|vlan)$/i.test(type)) return type.toLowerCase() as Link["kind"];
  if (/\.\d+$/.test(name)) return "vlan";
  return type === "" && /^bond\d+$/.test(name) ? "bond" : "ethernet";
}

/** Gives a machine the MAC addresses and the address of its boot device, and its other devices as settings. */
export function applyLinks(machine: Machine, links: readonly Link[], draft: Draft): void {
  const macs = new Map<Link, Mac>();
  for (const link of links) {
    const mac =
      link.mac === "" || link.kind === "infiniband"
        ? undefined
        : draft.readMac(machine, link.mac, link.place);
    if (mac !== undefined) macs.set(link, mac);
  }
  const boot = bootLink(links);
  if (boot === undefined) return;
  const bootNics = below(boot, links).sort((a, b) => Number(b.isPrimary) - Number(a.isPrimary));
  machine.macs = [...new Set([...bootNics, ...links].flatMap((link) => macs.get(link) ?? []))];
  const [address] = boot.addresses;
  if (address !== undefined) draft.addAddress(machine, address, boot.place);
  if (boot.gateway !== "") draft.note(boot.place, `gateway ${boot.gateway}`, reasons.network);
  const fabric = new Map(links.map((link) => [link, infinibandSettings(link)]));
  const others = links.filter((link) => fabric.get(link) === undefined);
  const { settings, dropped, notes } = describeLinks(others, boot, macs);
  const infiniband = Object.fromEntries([...fabric.values()].flatMap((each) => Object.entries(each ?? {})));
  machine.settings = others.length === links.length ? settings : { ...settings, infiniband };
  for (const [item, why] of notes) draft.note(machine.place, itemOf(machine, item), changed(why));
  for (const [link, why] of dropped) {
    const addresses = link === boot ? link.addresses.slice(1) : link.addresses;
    draft.note(link.place, itemOf(machine, [link.name || "device", ...addresses].join(" ")), lost(why));
  }
}

/** Returns a device and the devices that it is made of. */
function below(top: Link, links: readonly Link[]): Link[] {
  const found = new Set([top]);
  for (const link of found)
    for (const other of links)
      if (
        link.name !== "" &&
        (other.master === link.name || (other.name === link.parent && other.name !== ""))
      )
        found.add(other);
  return [...found];
}

/** A machine boots from a device that has a MAC address, directly or through its members. The primary one is preferred. */
function bootLink(links: readonly Link[]): Link | undefined {
  const score = (link: Link): number => {
    const parts = below(link, links);
    const hasMac = parts.some(({ mac, kind }) => mac !== "" && kind !== "infiniband");
    const isPrimary = parts.some((part) => part.isPrimary);
    const isMember = link.master !== "" && links.some(({ name }) => name === link.master);
    return (
      (isMember ? 0 : 16) +
      Number(hasMac) * 8 +
      Number(isPrimary) * 4 +
      Number(link.addresses.length > 0) * 2 +
      Number(link.isPrimary)
    );
  };
  const candidates = links.filter(({ kind }) => kind !== "infiniband").slice(0, 256);
  const scores = candidates.map(score);
  const best = candidates[scores.indexOf(Math.max(...scores))];
  // A NIC without an address that only carries VLANs leaves the address to one of them.
  const carried = candidates.find(
    (link) => link.addresses.length > 0 && best !== undefined && below(link, links).includes(best),
  );
  return best?.addresses.length === 0 ? (carried ?? best) : (best ?? links[0]);
}
