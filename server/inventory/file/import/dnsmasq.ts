import { readOptionValue } from "../../../dhcp/option-text.ts";
import { parseIpv4 } from "../../../lib/ipv4.ts";
import { parseMac } from "../../../lib/mac.ts";
import type { DescribedNode } from "../../../model/description.ts";
import { parseClientId } from "../../../model/machine-identity.ts";
import { type Imported, ImportNotes, madeName } from "./notes.ts";

/**
 * Imports the `dhcp-host` lines of a dnsmasq(8) configuration, or the entries of a `dhcp-hostsfile`. Tags become groups,
 * and a `dhcp-option` line with a single tag becomes an option of that group.
 */
export function importDnsmasq(text: string): Imported {
  const notes = new ImportNotes();
  const lines = text.split("\n").map((line, at) => ({ number: at + 1, text: withoutComment(line) }));
  const directives = lines.flatMap(({ number, text: line }) => directiveOf(number, line));
  for (const each of directives) if (each.name === "dhcp-host") readHost(each, notes);
  for (const each of directives) if (each.name !== "dhcp-host") readOther(each, notes);
  return notes.result();
}

type Directive = { line: number; name: string; value: string };

function withoutComment(line: string): string {
  return line.replace(/(?:^|\s)#.*$/, "").trim();
}

function directiveOf(line: number, text: string): Directive[] {
  if (text === "") return [];
  const found = /^(?:--)?(?<name>[a-z][a-z0-9-]+)(?:\s*=\s*(?<value>.*))?$/.exec(text)?.groups;
  // Of a hosts file: `52:54:00:00:00:01,n1` has a comma before any sign of equality.
  if (found === undefined || (found["value"] === undefined && text.includes(",")))
    return [{ line, name: "dhcp-host", value: text }];
  return [{ line, name: found["name"] ?? "", value: unquoted(found["value"] ?? "") }];
}

function unquoted(text: string): string {
  return /^"(?<inside>.*)"$/s.exec(text)?.groups?.["inside"] ?? text;
}

type Draft = Pick<DescribedNode, "macs" | "groups"> & {
  name?: string;
  ip?: NonNullable<DescribedNode["ip"]>;
  clientIds: NonNullable<DescribedNode["clientIds"]>[number][];
};

function readHost({ line, value }: Directive, notes: ImportNotes): void {
  const items = value
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
  if (items.includes("ignore"))
    return notes.leave(
      line,
      value,
      "`ignore` is not supported per host; to ignore all machines that are not nodes, set unknownMachines: ignore in the head's configuration",
    );
  const draft: Draft = { macs: [], groups: [], clientIds: [] };
  for (const item of items) readItem(line, item, draft, notes);
  const hostName = draft.name ?? madeName(draft);
  if (hostName === undefined)
    return notes.leave(line, value, "has no MAC address, host name or IPv4 address");
  if (draft.name === undefined) notes.leave(line, value, `has no host name; the node is named ${hostName}`);
  const name = notes.nodeName(line, hostName);
  if (name === undefined) return undefined;
  const { macs, ip, groups, clientIds } = draft;
  for (const group of groups)
    if (!notes.hasGroup(group)) notes.setGroup({ name: group, kernelArguments: [] });
  const before = notes.node(name);
  if (before?.ip !== undefined && ip !== undefined && before.ip !== ip)
    notes.leave(line, ip, `${name} already has the address ${before.ip}; a node can have only one`);
  const ids = [...new Set([...(before?.clientIds ?? []), ...clientIds])];
  const address = before?.ip ?? ip;
  notes.setNode({
    name,
    macs: [...new Set([...(before?.macs ?? []), ...macs])],
    ...(address === undefined ? {} : { ip: address }),
    ...(ids.length === 0 ? {} : { clientIds: ids }),
    groups: [...new Set([...(before?.groups ?? []), ...groups])],
    kernelArguments: [],
  });
  return undefined;
}

function readItem(line: number, item: string, draft: Draft, notes: ImportNotes): void {
  const mac = parseMac(item.replace(/^0?1-(?=[0-9a-f]{2}:)/i, ""));
  const ip = parseIpv4(item);
  const tag = /^(?:set|net):(?<tag>.+)$/.exec(item)?.groups?.["tag"];
  if (mac !== undefined && item.includes(":")) draft.macs = [...draft.macs, mac];
  else if (ip !== undefined) {
    if (draft.ip === undefined) draft.ip = ip;
    else notes.leave(line, item, "a node can have only one address");
  } else if (tag !== undefined) addTag(line, tag, draft, notes);
  else if (item === "id:*")
    notes.leave(
      line,
      item,
      "not needed: a node is always matched by its MAC addresses, whatever client identifier it sends",
    );
  else if (item.startsWith("id:")) addClientId(line, item, draft, notes);
  else if (item.startsWith("tag:"))
    notes.leave(line, item, "conditions are not supported; the node is imported without this one");
  else if (item.startsWith("["))
    notes.leave(line, item, "a node's IPv6 address is derived from the network prefix and its MAC address");
  else if (/^(?:infinite|deprecated|\d+[smhdw]?)$/i.test(item))
    notes.leave(line, item, "lease times are set per network, with leaseSeconds in the head's configuration");
  else if (/^(?:[0-9a-f]{1,2}-)?(?:[0-9a-f]{1,2}|\*)(?::(?:[0-9a-f]{1,2}|\*))+$/i.test(item))
    notes.leave(
      line,
      item,
      item.includes("*") ? "wildcard MAC addresses are not supported" : "is not a valid Ethernet MAC address",
    );
  else if (draft.name === undefined) draft.name = item;
  else notes.leave(line, item, `a node can have only one name; this node is named ${draft.name}`);
}

function addTag(line: number, tag: string, draft: Draft, notes: ImportNotes): void {
  const name = notes.groupName(line, tag);
  if (name === undefined) return;
  draft.groups = [...draft.groups, name];
}

function addClientId(line: number, item: string, draft: Draft, notes: ImportNotes): void {
  const given = item.slice("id:".length);
  const id = parseClientId(/^[0-9a-f]{1,2}(?::[0-9a-f]{1,2})+$/i.test(given) ? given : `text:${given}`);
  if (id === undefined) notes.leave(line, item, "is not a valid client identifier (2 to 255 bytes)");
  else draft.clientIds.push(id);
}

/** Names of dnsmasq's that differ from ours. */
const optionNames: Readonly<Record<string, string>> = {
  router: "routers",
  "dns-server": "domain-name-servers",
  "ntp-server": "ntp-servers",
  "log-server": "log-servers",
  "time-server": "time-servers",
  "domain-search": "domain-search",
  mtu: "interface-mtu",
  "netbios-ns": "44",
  "classless-static-route": "classless-routes",
};

/** Everything that is not about one host: of a configuration most lines are. */
function readOther(directive: Directive, notes: ImportNotes): void {
  const { line, name, value } = directive;
  const what = value === "" ? name : `${name}=${value}`;
  if (name === "dhcp-option" || name === "dhcp-option-force") return readOption(directive, what, notes);
  return notes.leave(line, what, reasonOf(name));
}

function reasonOf(name: string): string {
  if (
    /^(?:conf-file|conf-dir|dhcp-hostsfile|dhcp-hostsdir|dhcp-optsfile|dhcp-optsdir|addn-hosts|hostsdir|read-ethers)$/.test(
      name,
    )
  )
    return "refers to another file, which is not read; import that file separately";
  if (
    /^dhcp-(?:range|lease-max|authoritative|sequential-ip|relay)$|^(?:interface|no-dhcp-interface|domain)$/.test(
      name,
    )
  )
    return "is a network setting; set it in the head's configuration (provision init)";
  if (/^(?:dhcp-boot|pxe-|enable-tftp|tftp-|dhcp-match|dhcp-userclass|dhcp-vendorclass)/.test(name))
    return "not needed: the head selects the boot file for each firmware type automatically";
  if (/^dhcp-|^bootp/.test(name)) return "Provision has no equivalent node setting";
  return "is not a DHCP setting, and Provision has no equivalent";
}

/** `tag:gpu,option:ntp-server,10.0.1.1`: an option of the group that the tag has become. */
function readOption({ line, value }: Directive, what: string, notes: ImportNotes): void {
  const items = value.split(",").map((item) => item.trim());
  const tags = items.flatMap((item) => /^(?:tag|net):(?<tag>.+)$/.exec(item)?.groups?.["tag"] ?? []);
  const [given = "", ...values] = items.filter((item) => !/^(?:tag|net):/.test(item));
  const [tag] = tags;
  if (tag === undefined)
    return notes.leave(
      line,
      what,
      "applies to all clients; set it under options in the head's configuration",
    );
  const group = tag.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-");
  if (tags.length > 1 || tag.startsWith("!") || !notes.hasGroup(group))
    return notes.leave(
      line,
      what,
      "an option is imported only if it has exactly one tag, not negated, that a dhcp-host line sets",
    );
  const plain = given.replace(/^option:/, "");
  if (/^(?:option6:|encap:|vi-encap:|vendor:)/.test(given))
    return notes.leave(line, what, "DHCPv6, encapsulated and vendor options cannot be imported");
  const read = readValue(optionNames[plain] ?? plain, values.map(unquoted).join(","));
  if ("fault" in read) return notes.leave(line, what, read.fault);
  notes.addOption(group, read.option);
  return undefined;
}

/** As dnsmasq guesses the layout of an option that it does not know: addresses, bytes in hexadecimal, else text. */
function readValue(name: string, value: string): ReturnType<typeof readOptionValue> {
  const read = readOptionValue(name, value);
  if ("option" in read || !/^\d+$/.test(name) || /^\d+$/.test(value)) return read;
  const isAddresses = value.split(",").every((item) => parseIpv4(item) !== undefined);
  const isHex = /^[0-9a-f]{2}(?::[0-9a-f]{2})+$/i.test(value);
  return readOptionValue(name, `${isAddresses ? "ip" : isHex ? "hex" : "text"}:${value}`);
}
