import { readOptionText } from "../../../dhcp/option-text.ts";
import { AppError } from "../../../lib/errors.ts";
import { parseIpv4 } from "../../../lib/ipv4.ts";
import { parseMac } from "../../../lib/mac.ts";
import { parseLoaderKind } from "../../../model/arch.ts";
import type { DescribedNode } from "../../../model/description.ts";
import { parseClientId, parseRelayPort, parseUuid } from "../../../model/machine-identity.ts";
import { type Imported, ImportNotes, madeName } from "./notes.ts";

/** A row of a table: its cells, and the line on which it begins. */
type Row = { line: number; cells: readonly string[] };

type Draft = { -readonly [Key in keyof DescribedNode]: DescribedNode[Key] };

/** Takes the words of a cell; those that it cannot take come back with the reason. */
type Column = (
  node: Draft,
  cell: string,
  options: NonNullable<DescribedNode["options"]>[number][],
) => string | undefined;

/** What a node has one of; the first column that says it wins. */
function one<Key extends "ip" | "uuid" | "relayPort" | "loader" | "image">(
  key: Key,
  parse: (text: string) => Draft[Key],
  expected: string,
): Column {
  return (node, cell) => {
    const value = parse(cell);
    if (value === undefined) return `is not ${expected}`;
    if (node[key] !== undefined && node[key] !== value) return isSecond;
    node[key] = value;
    return undefined;
  };
}

const isSecond = "conflicts with an earlier column; a node can have only one value for this field";

const columns: Readonly<Record<string, Column>> = {
  mac: (node, cell) => {
    const words = cell.split(/[\s,;|]+/).filter((word) => word !== "");
    const macs = words.map(parseMac);
    if (macs.includes(undefined)) return "is not a MAC address or a space-separated list of MAC addresses";
    node.macs = [...new Set([...node.macs, ...macs.filter((mac) => mac !== undefined)])];
    return undefined;
  },
  ip: one("ip", parseIpv4, "an IPv4 address such as 10.0.1.1"),
  uuid: one("uuid", parseUuid, "a UUID in the format that dmidecode prints"),
  clientid: (node, cell) => {
    const id = parseClientId(cell);
    if (id === undefined)
      return "is not a client identifier such as 01:52:54:00:aa:00:01 or text:rack1-node1";
    node.clientIds = [...new Set([...(node.clientIds ?? []), id])];
    return undefined;
  },
  relayport: one("relayPort", parseRelayPort, "a relay port of the form REMOTE/CIRCUIT"),
  loader: one("loader", parseLoaderKind, "a loader: ipxe, grub, shim or pxelinux"),
  image: one("image", (text) => text, "an image"),
  kernelarguments: (node, cell) =>
    void (node.kernelArguments = [...node.kernelArguments, ...cell.split(/\s+/)]),
  option: (_, cell, options) => {
    const read = readOptionText(cell);
    if ("fault" in read) return read.fault;
    if (options.some(({ code }) => code === read.option.code)) return isSecond;
    options.push(read.option);
    return undefined;
  },
};

/** Other names of columns, as they stand in headers; a number at the end (`mac2`) says nothing. */
const sameAs: Readonly<Record<string, string>> = {
  name: "name",
  node: "name",
  nodename: "name",
  host: "name",
  hostname: "name",
  macs: "mac",
  macaddress: "mac",
  macaddresses: "mac",
  hwaddr: "mac",
  ethernet: "mac",
  hardwareaddress: "mac",
  ipaddress: "ip",
  ipaddr: "ip",
  ipv4: "ip",
  address: "ip",
  group: "groups",
  role: "groups",
  tags: "groups",
  kernelargument: "kernelarguments",
  kernelargs: "kernelarguments",
  cmdline: "kernelarguments",
  dhcpoption: "option",
  options: "option",
  clientidentifier: "clientid",
  switchport: "relayport",
};

/** Imports a table with a header line, separated by commas, semicolons or tabs, with RFC 4180 quoting. @throws AppError */
export function importCsv(text: string, file: string): Imported {
  const notes = new ImportNotes();
  const [header, ...rows] = rowsOf(text.replace(/^\uFEFF/, ""), file);
  if (header === undefined) throw malformed(file, 1, "the header line with the column names is missing");
  const kinds = header.cells.map((cell) => {
    const whole = cell.toLowerCase().replaceAll(/[^a-z0-9]/g, "");
    const key = whole.replace(/(?<=[a-z])\d+$/, "");
    const kind = sameAs[whole] ?? sameAs[key] ?? key;
    const isKnown = kind === "name" || kind === "groups" || Object.hasOwn(columns, kind);
    if (!isKnown)
      notes.leave(
        header.line,
        cell.trim() || "a column without a name",
        "there is no such column for a node",
      );
    return isKnown ? kind : undefined;
  });
  if (!kinds.includes("name") && !kinds.includes("mac") && !kinds.includes("ip"))
    throw malformed(
      file,
      header.line,
      "the header needs a name, mac or ip column; supported columns are name, mac, ip, groups, image, loader, uuid, client id, relay port, kernel arguments and option",
    );
  for (const row of rows) readRow(row, kinds, notes);
  return notes.result();
}

function readRow({ line, cells }: Row, kinds: readonly (string | undefined)[], notes: ImportNotes): void {
  const node: Draft = { name: "", macs: [], groups: [], kernelArguments: [] };
  const options: NonNullable<DescribedNode["options"]>[number][] = [];
  let hostName = "";
  for (const [at, cell] of cells.entries()) {
    const kind = kinds[at];
    const value = cell.trim();
    if (value === "") continue;
    if (at >= kinds.length) notes.leave(line, value, "the row has more cells than the header has columns");
    else if (kind === "name" && hostName !== "" && hostName !== value) notes.leave(line, value, isSecond);
    else if (kind === "name") hostName = value;
    else if (kind === "groups") node.groups = [...new Set([...node.groups, ...groupsOf(line, value, notes)])];
    else if (kind !== undefined) {
      const fault = columns[kind]?.(node, value, options);
      if (fault !== undefined) notes.leave(line, value, fault);
    }
  }
  if (hostName === "") hostName = madeName(node) ?? "";
  if (hostName === "")
    return notes.leave(
      line,
      cells.join(",").trim() || "an empty line",
      "has no name, MAC address or IP address",
    );
  const name = notes.nodeName(line, hostName);
  if (name === undefined) return undefined;
  if (notes.node(name) !== undefined)
    return notes.leave(line, hostName, "this node is already defined on an earlier line");
  if (options.length > 0) node.options = options.sort((left, right) => left.code - right.code);
  notes.setNode({ ...node, name });
  return undefined;
}

function groupsOf(line: number, text: string, notes: ImportNotes): readonly string[] {
  const names = text
    .split(/[\s,;|]+/)
    .flatMap((word) => (word === "" ? [] : (notes.groupName(line, word) ?? [])));
  for (const name of names) if (!notes.hasGroup(name)) notes.setGroup({ name, kernelArguments: [] });
  return names;
}

/** The rows that say something. Lines that begin with # are comments. */
function rowsOf(text: string, file: string): Row[] {
  const heading = text.split("\n").find((line) => line.trim() !== "" && !line.startsWith("#")) ?? "";
  const separator = [",", ";", "\t"].reduce((best, each) =>
    heading.split(each).length > heading.split(best).length ? each : best,
  );
  const rows: Row[] = [];
  let [line, at] = [1, 0];
  while (at < text.length) {
    const begin = line;
    if (text[at] === "#") {
      const end = text.indexOf("\n", at);
      at = end === -1 ? text.length : end + 1;
      line += 1;
      continue;
    }
    const cells: string[] = [];
    for (let ended = false; !ended;) {
      const cell = cellAt(text, at, separator);
      if (cell === undefined) throw malformed(file, begin, "a quote is not closed");
      cells.push(cell.value);
      line += text.slice(at, cell.end).split("\n").length - 1;
      ended = text[cell.end] !== separator;
      at = cell.end + 1;
    }
    line += 1;
    if (cells.some((cell) => cell.trim() !== "")) rows.push({ line: begin, cells });
  }
  return rows;
}

/** The cell from here to the next separator or the end of the line; undefined: its quote is not closed. */
function cellAt(text: string, from: number, separator: string): { value: string; end: number } | undefined {
  const quoted = /^[ ]*"(?<inside>(?:[^"]|"")*)"[ \r]*/.exec(text.slice(from, from + 65_536));
  if (quoted !== null) {
    const end = from + quoted[0].length;
    if (end >= text.length || text[end] === separator || text[end] === "\n")
      return { value: (quoted.groups?.["inside"] ?? "").replaceAll('""', '"'), end };
  }
  if (/^ *"/.test(text.slice(from, from + 100))) return undefined;
  const ends = [text.indexOf(separator, from), text.indexOf("\n", from), text.length].filter(
    (end) => end !== -1,
  );
  const end = Math.min(...ends);
  return { value: text.slice(from, end).replace(/\r$/, ""), end };
}

function malformed(file: string, line: number, message: string): AppError {
  return new AppError("invalid", `${file} cannot be read`, {
    faults: [{ source: `${file}:${line}`, path: [], message }],
  });
}
