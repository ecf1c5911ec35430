import type { Reason } from "../../base/lib/errors.ts";
import { type Ipv4, ipv4FromNumber, ipv4ToNumber } from "../../base/lib/ipv4.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { type Mac, nextMac } from "../../base/lib/mac.ts";
import { type Reading, readIpv4, readMac } from "../../base/lib/read-address.ts";
import type { NodeFields, PerNode } from "../model/change-requests.ts";
import { inventoryReason } from "../model/inventory-errors.ts";
import {
  type ClientId,
  nextRelayPort,
  parseClientId,
  parseRelayPort,
  parseUuid,
  type RelayPort,
  relayPortText,
  type Uuid,
} from "../model/machine-identity.ts";
import type { ClusterNode } from "../model/node.ts";
import { readSerial, type Serial } from "../model/serial-number.ts";
import { expandPortRanges } from "./port-ranges.ts";
import { below, type Report } from "./validate/report.ts";

/** A type of value that differs from node to node. */
type Kind<T> = {
  read: (text: string) => Reading<T>;
  /** Absent if values of this type do not count up. */
  next?: (value: T, step: number) => T | undefined;
  /** Default: the value itself. */
  format?: (value: T) => string;
};

function reader<T>(parseText: (text: string) => T | undefined, expected: string): Kind<T>["read"] {
  return (text) => {
    const value = parseText(text);
    return value === undefined ? { error: `is not ${expected}` } : { value };
  };
}

const macKind: Kind<Mac> = { read: readMac, next: nextMac };
const ipKind: Kind<Ipv4> = { read: readIpv4, next: nextIp };
const uuidKind: Kind<Uuid> = { read: reader(parseUuid, "a UUID in the format that dmidecode prints") };
const serialKind: Kind<Serial> = { read: readSerial };
const clientIdKind: Kind<ClientId> = {
  read: reader(
    parseClientId,
    "a client identifier of 2 to 255 bytes, such as 01:52:54:00:aa:00:01 or text:rack1-node1",
  ),
};
const relayPortKind: Kind<RelayPort> = {
  read: reader(
    parseRelayPort,
    "a relay port of the form REMOTE/CIRCUIT, each part as text or hex:… and of at most 255 bytes",
  ),
  next: nextRelayPort,
  format: relayPortText,
};

function nextIp(ip: Ipv4, step: number): Ipv4 | undefined {
  const value = ipv4ToNumber(ip) + step;
  return value < 2 ** 32 ? ipv4FromNumber(value) : undefined;
}

/** The fields of a request that have one value for each node. */
export type PerNodeFields = Pick<NodeFields, "macs" | "ip" | "serial" | "uuid" | "clientIds" | "relayPort">;

/**
 * The same fields in the notation of cluster files and the command line: `X` for a single node, `X+` to count up, or one value for each
 * node with commas. An empty `serial`, `uuid` or `relayPort` means unset.
 */
export type PerNodeText = {
  macs?: readonly string[];
  ip?: string;
  serial?: string;
  uuid?: string;
  clientIds?: readonly string[];
  relayPort?: string;
};

/** Parses the text notation. A value with a syntax error is reported and becomes an empty list. */
export function parsePerNodeFields(
  { macs, ip, serial, uuid, clientIds, relayPort }: PerNodeText,
  report: Report,
): PerNodeFields {
  const fields: PerNodeFields = {};
  if (macs !== undefined) fields.macs = parseMacs(macs, below(report, ["macs"]));
  if (ip !== undefined) fields.ip = parse(ip, ipKind, below(report, ["ip"]));
  if (serial !== undefined)
    fields.serial = serial === "" ? null : parseList(serial, serialKind, below(report, ["serial"]));
  if (uuid !== undefined)
    fields.uuid = uuid === "" ? null : parseList(uuid, uuidKind, below(report, ["uuid"]));
  if (relayPort !== undefined)
    fields.relayPort = relayPort === "" ? null : parsePorts(relayPort, below(report, ["relayPort"]));
  if (clientIds !== undefined)
    fields.clientIds = clientIds.map((text, index) =>
      parseList(text, clientIdKind, below(report, ["clientIds", String(index)])),
    );
  return fields;
}

/** Parses one text for each NIC. */
export function parseMacs(texts: readonly string[], report: Report): PerNode<Mac>[] {
  return texts.map((text, index) => parse(text, macKind, below(report, [String(index)])));
}

function parsePorts(text: string, report: Report): PerNode<RelayPort> {
  const { value, error } = expandPortRanges(text);
  if (error === undefined) return parse(value, relayPortKind, report);
  report([], `${JSON.stringify(text)} ${error}`);
  return [];
}

function parse<T>(text: string, kind: Kind<T>, report: Report): PerNode<T> {
  if (!text.endsWith("+")) return parseList(text, kind, report);
  const [start, ...rest] = parseList(text.slice(0, -1), kind, report);
  if (rest.length > 0) report([], `${rest.length + 1} values before +; only one value can count up`);
  return start === undefined || rest.length > 0 ? [] : { start };
}

function parseList<T>(text: string, kind: Kind<T>, report: Report): readonly T[] {
  const items = text.split(",").map((item) => item.trim());
  const values = items.flatMap((item) => {
    const { value, error } = kind.read(item);
    if (error !== undefined) report([], `${JSON.stringify(item)} ${error}`);
    return value === undefined ? [] : [value];
  });
  return values.length === items.length ? values : [];
}

/** Rewords an error of `expandPerNodeFields` for a reader who used the text notation. */
export function inTextNotation(error: { message: string; reason?: Reason | undefined }): string {
  const reason = inventoryReason(error);
  if (reason?.code === "sequence-exhausted") return exhaustedText(`${reason.start}+`, reason.nodes);
  if (reason?.code !== "one-value") return error.message;
  const { nodes, first } = reason;
  return oneValueText(
    nodes,
    first === undefined ? "list one for each node, separated by commas" : `write ${first}+ to count up`,
  );
}

function exhaustedText(sequence: string, nodes: string): string {
  return `${sequence} runs out of values before the last of ${nodes} nodes`;
}

function oneValueText(nodes: string, advice: string): string {
  return `one value for ${nodes} nodes; ${advice}`;
}

/** The values by which a node is recognized, apart from its MACs. */
type Identity = Pick<ClusterNode, "serial" | "uuid" | "clientIds" | "relayPort">;

export type ExpandedFields = {
  /** Returns the MACs of the node at this index of the range. */
  macs: (index: number) => Mac[];
  /** Undefined if `ip` is absent or invalid. */
  ips: readonly Ipv4[] | undefined;
  /** Returns the identity of the node at this index. Absent fields keep their value from `before`. */
  identity: (index: number, before?: Identity) => Identity;
};

/** Distributes the values over `count` nodes. A field with the wrong number of values is reported and yields none. */
export function expandPerNodeFields(fields: PerNodeFields, count: number, report: Report): ExpandedFields {
  const column = <T>(
    values: PerNode<T> | null | undefined,
    kind: Kind<T>,
    ...path: string[]
  ): readonly T[] | undefined =>
    values === undefined || values === null ? undefined : expand(values, kind, count, below(report, path));
  const macs = expandMacs(fields.macs ?? [], count, below(report, ["macs"]));
  const ips = column(fields.ip, ipKind, "ip");
  const serials = column(fields.serial, serialKind, "serial");
  const uuids = column(fields.uuid, uuidKind, "uuid");
  const ports = column(fields.relayPort, relayPortKind, "relayPort");
  const ids = fields.clientIds?.map((values, index) =>
    column(values, clientIdKind, "clientIds", String(index)),
  );
  const identity = (index: number, before: Identity = {}): Identity => {
    const serial = fields.serial === undefined ? before.serial : serials?.[index];
    const uuid = fields.uuid === undefined ? before.uuid : uuids?.[index];
    const clientIds = ids?.flatMap((values) => values?.[index] ?? []) ?? before.clientIds ?? [];
    const relayPort = fields.relayPort === undefined ? before.relayPort : ports?.[index];
    return {
      ...(serial === undefined ? {} : { serial }),
      ...(uuid === undefined ? {} : { uuid }),
      ...(clientIds.length === 0 ? {} : { clientIds: [...new Set(clientIds)] }),
      ...(relayPort === undefined ? {} : { relayPort }),
    };
  };
  return { macs, ips, identity };
}

export function expandMacs(
  nics: readonly PerNode<Mac>[],
  count: number,
  report: Report,
): ExpandedFields["macs"] {
  if (nics.length * count > limits.macAddresses) {
    report(
      [],
      `${nics.length} for each of ${count} nodes ${exceedsLimit(limits.macAddresses, "MAC addresses")}`,
    );
    return () => [];
  }
  const columns = nics.map((values, index) => expand(values, macKind, count, below(report, [String(index)])));
  return (index) => columns.flatMap((column) => column?.[index] ?? []);
}

function expand<T>(
  values: PerNode<T>,
  { next, format = String }: Kind<T>,
  count: number,
  report: Report,
): readonly T[] | undefined {
  const nodes = String(count);
  if ("start" in values) {
    const sequence = Array.from({ length: count }, (_, step) => next?.(values.start, step)).filter(
      (value) => value !== undefined,
    );
    if (sequence.length === count) return sequence;
    const start = format(values.start);
    report([], exhaustedText(`the sequence from ${start}`, nodes), {
      code: "sequence-exhausted",
      nodes,
      start,
    });
    return undefined;
  }
  if (values.length === count) return values;
  const [first] = values;
  if (first !== undefined && values.length === 1 && count > 1) {
    const advice = next === undefined ? "list one for each node" : `use a sequence from ${format(first)}`;
    report([], oneValueText(nodes, advice), {
      code: "one-value",
      nodes,
      ...(next === undefined ? {} : { first: format(first) }),
    });
  } else {
    report([], `${values.length} values for ${count} node${count === 1 ? "" : "s"}`);
  }
  return undefined;
}
