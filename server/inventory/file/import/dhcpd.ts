import { readOptionValue } from "../../../dhcp/option-text.ts";
import { parseIpv4 } from "../../../lib/ipv4.ts";
import { parseMac } from "../../../lib/mac.ts";
import type { DescribedNode } from "../../../model/description.ts";
import { parseClientId } from "../../../model/machine-identity.ts";
import type { DhcpOption } from "../../../model/node.ts";
import { parseDhcpd, type Statement, type Word } from "./dhcpd-statements.ts";
import { type Imported, ImportNotes } from "./notes.ts";

/** Where a statement stands: the groups around it, the innermost first. */
type Around = { groups: readonly string[]; place: "file" | "network" | "group" };

/**
 * Imports the `host` blocks of a dhcpd.conf(5) at any depth. An enclosing `group` becomes a group with its options. Subnet
 * and global statements are skipped, because they belong in the head's configuration. @throws AppError("invalid") with the line
 */
export function importDhcpd(text: string, file: string): Imported {
  const notes = new ImportNotes();
  for (const statement of parseDhcpd(text, file)) read(statement, { groups: [], place: "file" }, notes);
  return notes.result();
}

function read(statement: Statement, around: Around, notes: ImportNotes): void {
  const { line, words, block = [] } = statement;
  const keyword = words[0]?.text.toLowerCase() ?? "";
  if (keyword === "host" && statement.block !== undefined) return readHost(statement, around, notes);
  if (keyword === "group" && statement.block !== undefined) return readGroup(statement, around, notes);
  if (keyword === "subnet" || keyword === "shared-network" || keyword === "subnet6") {
    notes.leave(line, shown(words), "defines a network; add it under networks in the head's configuration");
    for (const each of block) read(each, { ...around, place: "network" }, notes);
    return undefined;
  }
  if (keyword === "include")
    return notes.leave(
      line,
      shown(words),
      "refers to another file, which is not read; import that file separately",
    );
  if (keyword === "option" && around.place === "group") return readGroupOption(statement, around, notes);
  return leaveBlock(statement, reasonOf(keyword, around.place), notes);
}

/** A statement, and all that stands in its block. */
function leaveBlock({ line, words, block = [] }: Statement, why: string, notes: ImportNotes): void {
  notes.leave(line, shown(words), why);
  for (const each of block) leaveBlock(each, "is inside a block that is not imported", notes);
}

function reasonOf(keyword: string, place: Around["place"]): string {
  const bootReason = bootReasons.has(keyword)
    ? "not needed: the head selects the boot file for each firmware type automatically"
    : undefined;
  if (bootReason !== undefined) return bootReason;
  if (/^(?:min-|max-|default-)?lease-time$/.test(keyword))
    return "lease times are set per network, with leaseSeconds in the head's configuration";
  if (/^(?:class|subclass|if|elsif|else|match|on|switch)$/.test(keyword))
    return "classes and conditional statements are not supported";
  if (place === "network") return "is a network setting; set it under networks in the head's configuration";
  if (place === "file")
    return keyword === "option"
      ? "applies to all clients; set it under options in the head's configuration"
      : "is a global dhcpd setting; the head has its own configuration file";
  return "Provision has no equivalent node or group setting";
}

const bootReasons = new Set(["filename", "next-server", "server-name"]);

function readGroup({ line, words, block = [] }: Statement, around: Around, notes: ImportNotes): void {
  const given = words[1]?.text;
  const wanted = given === undefined ? `group-${line}` : notes.groupName(line, given);
  const isTaken = wanted !== undefined && notes.hasGroup(wanted);
  const name = wanted === undefined || isTaken ? `group-${line}` : wanted;
  if (given === undefined || name !== wanted)
    notes.leave(line, shown(words), `has no valid, unique name; the group is named ${name}`);
  const [parent] = around.groups;
  notes.setGroup({ name, ...(parent === undefined ? {} : { groups: [parent] }), kernelArguments: [] });
  for (const each of block) read(each, { groups: [name, ...around.groups], place: "group" }, notes);
}

function readGroupOption(statement: Statement, { groups }: Around, notes: ImportNotes): void {
  const option = optionOf(statement, notes);
  if (option !== undefined) notes.addOption(groups[0] ?? "", option);
}

function readHost(statement: Statement, { groups }: Around, notes: ImportNotes): void {
  const { line, words, block = [] } = statement;
  const name = notes.nodeName(line, words[1]?.text ?? "");
  if (name === undefined) return leaveBlock(statement, "the host name is not a valid node name", notes);
  if (notes.node(name) !== undefined)
    return notes.leave(line, shown(words), `the host ${name} is already defined earlier in the file`);
  const node: { -readonly [Key in keyof DescribedNode]: DescribedNode[Key] } = {
    name,
    macs: [],
    groups: groups.slice(0, 1),
    kernelArguments: [],
  };
  const options = new Map<number, DhcpOption>();
  for (const each of block) {
    const fault = readHostStatement(each, node, options, notes);
    if (fault !== undefined) leaveBlock(each, fault, notes);
  }
  if (options.size > 0) node.options = [...options.values()].sort((left, right) => left.code - right.code);
  notes.setNode(node);
}

type Draft = { -readonly [Key in keyof DescribedNode]: DescribedNode[Key] };

/** The reason why the statement was not taken, or was taken in part only. */
function readHostStatement(
  statement: Statement,
  node: Draft,
  options: Map<number, DhcpOption>,
  notes: ImportNotes,
): string | undefined {
  const { words } = statement;
  const values = words.slice(1).filter(({ text }) => text !== ",");
  switch (words[0]?.text.toLowerCase()) {
    case "hardware": {
      const mac = parseMac(values[1]?.text ?? "");
      if (values[0]?.text.toLowerCase() !== "ethernet" || mac === undefined)
        return "is not a valid Ethernet MAC address";
      node.macs = [...node.macs, mac];
      return undefined;
    }
    case "fixed-address": {
      const [ip, ...others] = values.map(({ text }) => parseIpv4(text));
      if (ip === undefined) return "is not an IPv4 address; the importer does not resolve host names";
      node.ip = ip;
      return others.length === 0 ? undefined : `a node can have only one address; ${ip} was imported`;
    }
    case "option": {
      return readHostOption(statement, node, options, notes);
    }
    case "dynamic":
    case "deleted": {
      return "is internal state written by dhcpd";
    }
    case "include": {
      return "refers to another file, which is not read; import that file separately";
    }
    default: {
      return reasonOf(words[0]?.text.toLowerCase() ?? "", "group");
    }
  }
}

function readHostOption(
  statement: Statement,
  node: Draft,
  options: Map<number, DhcpOption>,
  notes: ImportNotes,
): string | undefined {
  const [, name, value] = statement.words;
  if (name?.text === "host-name") {
    const hostName = value?.text.split(".")[0]?.toLowerCase();
    return hostName === node.name
      ? undefined
      : `the head always sends the node name (${node.name}) as the host name`;
  }
  if (name?.text === "dhcp-client-identifier") {
    const id = parseClientId(value?.quoted === true ? `text:${value.text}` : (value?.text ?? ""));
    if (id === undefined) return "is not a valid client identifier (2 to 255 bytes)";
    node.clientIds = [id];
    return undefined;
  }
  const option = optionOf(statement, notes);
  if (option !== undefined) options.set(option.code, option);
  return undefined;
}

/** dhcp-options(5) has some names that differ from ours. */
const optionNames: Readonly<Record<string, string>> = {
  "rfc3442-classless-static-routes": "classless-routes",
  "dhcp-renewal-time": "renewal-time",
  "dhcp-rebinding-time": "rebinding-time",
  "vendor-class-identifier": "vendor-class",
  "tftp-server-name": "tftp-server",
  "bootfile-name": "boot-file",
};

/** The option of `option NAME VALUE, VALUE`; undefined, and noted, where it cannot be one of ours. */
function optionOf({ line, words }: Statement, notes: ImportNotes): DhcpOption | undefined {
  const [, name, ...rest] = words;
  const value = rest.map(({ text }) => text).join("");
  const read = readOptionValue(optionNames[name?.text ?? ""] ?? name?.text ?? "", value);
  if ("option" in read) return read.option;
  notes.leave(line, shown(words), read.fault);
  return undefined;
}

function shown(words: readonly Word[]): string {
  const texts = words.map(({ text, quoted }) => (quoted ? JSON.stringify(text) : text));
  return texts.join(" ").replaceAll(" ,", ",");
}
