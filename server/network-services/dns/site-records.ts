import type { Ip } from "../../base/lib/ipv6.ts";
import { type DnsRecord, type DnsRecords, localTarget } from "../../state/model/dns-records.ts";

/** The site's own records, indexed for queries. A target in the cluster's domain has no domain, and any other ends with a dot. */
export class SiteRecords {
  readonly #records = new Map<string, DnsRecord>();
  readonly #parents = new Set<string>();
  readonly #names = new Map<Ip, string>();

  constructor(records: DnsRecords, domain: string) {
    const canonical = (target: string): string => localTarget(target, domain) ?? target.replace(/\.?$/, ".");
    for (const [name, { addresses, cname, srv }] of Object.entries(records)) {
      const servers = srv?.map((each) => ({ ...each, target: canonical(each.target) }));
      // A response must not repeat a record (RFC 2181, section 5).
      this.#records.set(name, {
        ...(addresses && { addresses: [...new Set(addresses)] }),
        ...(cname !== undefined && { cname: canonical(cname) }),
        ...(servers && { srv: [...new Map(servers.map((each) => [JSON.stringify(each), each])).values()] }),
      });
      for (const address of addresses ?? []) if (!this.#names.has(address)) this.#names.set(address, name);
      for (let dot = name.indexOf("."); dot !== -1; dot = name.indexOf(".", dot + 1))
        this.#parents.add(name.slice(dot + 1));
    }
  }

  get(name: string): DnsRecord | undefined {
    return this.#records.get(name);
  }

  /** Returns true for `_tcp` if there is a record `_ldap._tcp`. */
  hasRecordsBelow(name: string): boolean {
    return this.#parents.has(name);
  }

  /** Returns the first name that has the address. */
  nameOf(address: Ip): string | undefined {
    return this.#names.get(address);
  }
}
