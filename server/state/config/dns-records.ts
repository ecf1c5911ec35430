import { z } from "zod";
import { described, optional } from "../../base/lib/described.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import { type DnsRecord, type DnsRecords, localTarget } from "../model/dns-records.ts";
import { nameClash } from "../model/node.ts";
import { anyAddress, port } from "./field-types.ts";

const maxRecords = 1000;
const maxValues = 64;
const maxNameLength = 253;

/** Labels of host names, which may start with the underscore of a service name (RFC 2782). */
const namePattern = /^(?:_?[a-z0-9](?:[a-z0-9-]{0,60}[a-z0-9])?(?:\.(?=.)|$))+$/;

const target = z
  .string("expected a host name")
  .toLowerCase()
  .refine(
    (text) =>
      text.length <= maxNameLength && namePattern.test(text.replace(/\.$/, "")) && !/^[\d.]+$/.test(text),
    "expected a host name such as n001 or ldap.example.org, of at most 253 characters and 62 in each label",
  );
const rankText = "expected a number from 0 to 65535";
const rank = z.int(rankText).min(0, rankText).max(65_535, rankText);
const values = <T extends z.ZodType>(item: T, what: string) =>
  z
    .array(item, `expected a list of ${what}`)
    .min(1, "must not be empty")
    .max(maxValues, `must have at most ${maxValues} ${what}`);

const server = z.strictObject(
  {
    target: described(target.clone(), "The server's host name. A name without a dot is in `domain`."),
    port: described(port.clone(), "The server's port."),
    priority: described(rank.default(0), "Clients try the lowest priority first."),
    weight: described(rank.default(0), "The share of clients among servers with the same priority."),
  },
  "expected a target and a port",
);
const recordSchema = z.strictObject(
  {
    addresses: optional(values(anyAddress, "addresses"), "The IPv4 and IPv6 addresses of the name."),
    cname: optional(target, "Makes the name an alias of another host in `domain`."),
    srv: optional(values(server, "servers"), "The servers of a name such as `_ldap._tcp`."),
  },
  "expected a map with addresses, cname or srv",
);

export const dnsRecordsSchema = z
  .record(z.string(), recordSchema, "expected a map of records, keyed by name")
  .refine((records) => Object.keys(records).length <= maxRecords, `must have at most ${maxRecords} names`);

/** Yields the errors in the names of records, and in what they refer to. `domains` starts with the cluster's own. */
export function* dnsRecordErrors(
  records: DnsRecords,
  domains: readonly [string, ...string[]],
): Generator<ValidationError> {
  const [domain] = domains;
  const targetError = (text: string): string | undefined => {
    const name = localTarget(text, domain);
    if (name === undefined) return undefined;
    // RFC 2181, section 10.3, forbids this for SRV. For aliases, the rule prevents loops.
    return records[name]?.cname === undefined
      ? lengthError(name, domains)
      : `${text} is an alias; name its target instead`;
  };
  for (const [name, record] of Object.entries(records)) {
    const { cname, srv = [] } = record;
    const errors: (readonly [string[], string | undefined])[] = [
      [[], nameError(name, domains) ?? fieldsError(name, record)],
      [["cname"], cname === undefined ? undefined : (outsideError(cname, domain) ?? targetError(cname))],
      ...srv.map(
        (each, index) =>
          [["srv", String(index), "target"], targetError(each.target)] as [string[], string | undefined],
      ),
    ];
    for (const [path, message] of errors)
      if (message !== undefined) yield { path: ["networkServices", "dnsRecords", name, ...path], message };
  }
}

function nameError(name: string, domains: readonly string[]): string | undefined {
  if (!namePattern.test(name)) return "expected a lower-case name such as login or _ldap._tcp";
  const own = domains.find((domain) => `.${name}`.endsWith(`.${domain}`));
  if (own !== undefined) return `write the name without the domain ${own}`;
  return nameClash(name) ?? lengthError(name, domains);
}

function lengthError(name: string, domains: readonly string[]): string | undefined {
  const fits = domains.every((domain) => name.length + 1 + domain.length <= maxNameLength);
  return fits ? undefined : `with the domain, the name is longer than ${maxNameLength} characters`;
}

function fieldsError(name: string, { addresses, cname, srv }: DnsRecord): string | undefined {
  const hasData = addresses !== undefined || srv !== undefined;
  if (cname === undefined && !hasData) return "needs addresses, cname or srv";
  // RFC 1034, section 3.6.2.
  if (cname !== undefined && hasData) return "an alias cannot have addresses or srv as well";
  if (srv !== undefined && !/^_[^.]+\._/.test(name))
    return "the name of an SRV record must start with _SERVICE._PROTOCOL, such as _ldap._tcp";
  return undefined;
}

/** A node's resolver expects the target's addresses in the same response, and the head does not combine its answers with a forwarder's. */
function outsideError(cname: string, domain: string): string | undefined {
  if (localTarget(cname, domain) !== undefined) return undefined;
  return `an alias must name a host in ${domain}; for another host, list its addresses`;
}
