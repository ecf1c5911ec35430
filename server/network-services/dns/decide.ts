import type { Answer } from "dns-packet";
import { isIpv4, type Subnet } from "../../base/lib/ipv4.ts";
import type { Ip, Ipv6Prefix } from "../../base/lib/ipv6.ts";
import type { DnsRecord } from "../../state/model/dns-records.ts";
import { isStandardQuery, type Query, type Question, type Reply } from "./codec.ts";
import type { Hosts } from "./hosts.ts";
import { addressOfName, locateReverseName } from "./reverse-names.ts";

/** The zones that the head is authoritative for. */
export type Zones = {
  /** Every host has a name in each of these domains. Reverse lookups return the one in the first. */
  domains: readonly [string, ...string[]];
  /** The networks in which every address with a name is known to the head. */
  subnets: readonly Subnet[];
  prefix: Ipv6Prefix | undefined;
  headName: string;
  hosts: Hosts;
  serial: () => number;
};

export type Decision = Reply | "forward";

/** Short, because an address can change at any time. */
const ttlSeconds = 30;
/** A node must be found as soon as it has been added, also through a cache. */
const negativeTtlSeconds = 1;
const maxAnswers = 64;
const maxNameLength = 253;

/** Answers a query from the head's own zones, or returns "forward". */
export function decide(query: Query, zones: Zones): Decision {
  const { question, edns } = query;
  if (!isStandardQuery(query)) return { rcode: "NOTIMP" };
  if (question === undefined || edns.length > 1) return { rcode: "FORMERR" };
  if ((edns[0]?.ednsVersion ?? 0) > 0) return { rcode: "BADVERS" };
  const isInternet = question.class === "IN" || question.class === "ANY";
  if (!isInternet || question.type === "AXFR" || question.type === "IXFR") return { rcode: "REFUSED" };
  const name = question.name.toLowerCase();
  if (name.endsWith(".in-addr.arpa") || name.endsWith(".ip6.arpa"))
    return reverseLookup(question, name, zones);
  return forwardLookup(question, name, zones, query.id);
}

/** `turn` selects the address that comes first in a record of the site. */
function forwardLookup(question: Question, name: string, zones: Zones, turn: number): Decision {
  const { domains, hosts } = zones;
  if (domains.includes(name)) return apexReply(question, name, zones);
  const dot = name.indexOf(".");
  if (dot === -1) return bareNameLookup(question, hosts.addressesOf(name));
  const parent = name.slice(dot + 1);
  const [zone] = domains.includes(parent)
    ? [parent]
    : domains.filter((domain) => name.endsWith(`.${domain}`)).sort((a, b) => b.length - a.length);
  if (zone === undefined) return "forward";
  return hostReply(question, name.slice(0, -zone.length - 1), zone, zones, turn);
}

function hostReply(question: Question, host: string, zone: string, zones: Zones, turn: number): Reply {
  const { domains, hosts } = zones;
  const record = hosts.recordOf(host);
  if (record?.cname !== undefined) {
    const name = `${record.cname}.${zone}`;
    const alias: Answer = { type: "CNAME", name: question.name, ttl: ttlSeconds, data: name };
    if (wants(question, "CNAME")) return recordsReply([alias], zone, zones);
    // The response code is that of the target (RFC 6604, section 3).
    const reply = hostReply({ ...question, name }, record.cname, zone, zones, turn);
    return { ...reply, answers: [alias, ...(reply.answers ?? [])] };
  }
  if (record !== undefined) return recordsReply(siteRecords(question, record, zone, turn), zone, zones);
  const addresses = hosts.addressesOf(host);
  if (addresses.length > 0) return recordsReply(addressRecords(question, addresses), zone, zones);
  // NXDOMAIN would also deny every name below this one (RFC 8020).
  const hasNamesBelow =
    hosts.records.hasRecordsBelow(host) || domains.some((domain) => domain.endsWith(`.${host}.${zone}`));
  return negativeReply(hasNamesBelow ? "NOERROR" : "NXDOMAIN", zone, zones);
}

/** Rotates the addresses, because most clients use the first. */
function siteRecords(
  question: Question,
  { addresses = [], srv = [] }: DnsRecord,
  zone: string,
  turn: number,
): Answer[] {
  const records = addressRecords(question, addresses);
  records.push(...records.splice(0, turn % Math.max(records.length, 1)));
  for (const server of wants(question, "SRV") ? srv : []) {
    const target = server.target.endsWith(".") ? server.target.slice(0, -1) : `${server.target}.${zone}`;
    records.push({ type: "SRV", name: question.name, ttl: ttlSeconds, data: { ...server, target } });
  }
  return records;
}

/** Tools such as dig apply no search list. Other queries for a single label concern a top-level domain. */
function bareNameLookup(question: Question, addresses: readonly Ip[]): Decision {
  if (addresses.length === 0 || !["A", "AAAA", "ANY"].includes(question.type)) return "forward";
  return { rcode: "NOERROR", authoritative: true, answers: addressRecords(question, addresses) };
}

function reverseLookup(question: Question, name: string, zones: Zones): Decision {
  const labels = name.split(".");
  const address = addressOfName(labels);
  const located = locateReverseName(labels, zones.subnets, zones.prefix);
  const host = address === undefined ? undefined : hostOf(address, zones.hosts, located !== undefined);
  const target = host === undefined ? undefined : fullName(host, zones);
  if (target !== undefined && wants(question, "PTR")) {
    const answers: Answer[] = [{ type: "PTR", name: question.name, ttl: ttlSeconds, data: target }];
    return { rcode: "NOERROR", authoritative: true, answers };
  }
  if (located === undefined)
    return target === undefined ? "forward" : { rcode: "NOERROR", authoritative: true };
  if (located.position === "apex") return apexReply(question, located.zone, zones);
  const exists = target !== undefined || located.position === "branch";
  return negativeReply(exists ? "NOERROR" : "NXDOMAIN", located.zone, zones);
}

/** A record can name a host of another network, whose own DNS server knows its name. */
function hostOf(address: Ip, hosts: Hosts, isInOwnZone: boolean): string | undefined {
  const host = hosts.nameOf(address);
  if (host !== undefined || !isInOwnZone) return host;
  const name = hosts.records.nameOf(address);
  return name === undefined || hosts.recordOf(name) === undefined ? undefined : name;
}

function addressRecords(question: Question, addresses: readonly Ip[]): Answer[] {
  const records: Answer[] = [];
  for (const address of addresses) {
    const type = isIpv4(address) ? "A" : "AAAA";
    if (wants(question, type) && records.length < maxAnswers)
      records.push({ type, name: question.name, ttl: ttlSeconds, data: address });
  }
  return records;
}

function apexReply(question: Question, zone: string, zones: Zones): Reply {
  const records: Answer[] = [
    soaRecord(question.name, ttlSeconds, zones),
    { type: "NS", name: question.name, ttl: ttlSeconds, data: fullName(zones.headName, zones) },
  ];
  return recordsReply(
    records.filter(({ type }) => wants(question, type)),
    zone,
    zones,
  );
}

/** A name that exists, but has no record of the requested type, gets an empty NOERROR (RFC 2308 section 2.2). */
function recordsReply(answers: Answer[], zone: string, zones: Zones): Reply {
  return answers.length > 0
    ? { rcode: "NOERROR", authoritative: true, answers }
    : negativeReply("NOERROR", zone, zones);
}

function negativeReply(rcode: "NOERROR" | "NXDOMAIN", zone: string, zones: Zones): Reply {
  return { rcode, authoritative: true, authorities: [soaRecord(zone, negativeTtlSeconds, zones)] };
}

function soaRecord(name: string, ttl: number, zones: Zones): Answer {
  const data = {
    mname: fullName(zones.headName, zones),
    rname: fullName("hostmaster", zones),
    serial: zones.serial() >>> 0,
    refresh: 3600,
    retry: 600,
    expire: 86_400,
    minimum: negativeTtlSeconds,
  };
  return { type: "SOA", name, ttl, data };
}

/** Returns the bare name if the domain is too long for it. */
function fullName(host: string, { domains: [domain] }: Zones): string {
  return host.length + 1 + domain.length > maxNameLength ? host : `${host}.${domain}`;
}

function wants(question: Question, type: string): boolean {
  return question.type === type || question.type === "ANY";
}
