import type { Ip } from "../../base/lib/ipv6.ts";

/** What the site has configured for one name in the cluster's domain. An alias (`cname`) has no other field. */
export type DnsRecord = {
  addresses?: readonly Ip[];
  cname?: string;
  srv?: readonly { target: string; port: number; priority: number; weight: number }[];
};

/** The site's records by name, without the domain. */
export type DnsRecords = Readonly<Record<string, DnsRecord>>;

/** Returns the target of a record without the domain, or undefined if it is in another domain. A target with a dot is a full name. */
export function localTarget(target: string, domain: string): string | undefined {
  if (!target.includes(".")) return target;
  const name = target.replace(/\.$/, "");
  return name.endsWith(`.${domain}`) ? name.slice(0, -domain.length - 1) : undefined;
}
