import { messageOf } from "../../../base/lib/errors.ts";
import { refused } from "../failures.ts";
import { textAt, valueAt } from "./replies.ts";
import type { RedfishSession } from "./session.ts";

const most = { pages: 100, fetchedMembers: 200 };

/** Follows the links between the resources of a Redfish service, for one part of an inventory. */
export class Resources {
  /** Records why the part is incomplete. */
  readonly omit: (reason: string) => void;
  readonly #session: RedfishSession;

  constructor(session: RedfishSession, omit: (reason: string) => void) {
    this.#session = session;
    this.omit = omit;
  }

  root(): Promise<unknown> {
    return this.#session.root();
  }

  /** Reads the resource that a link names. `name` describes it in the error if there is no link. */
  async follow(link: unknown, name = "such", { isSlow = false } = {}): Promise<unknown> {
    const path = pathOf(link);
    if (path === "") throw refused(`the BMC has no ${name} resource`);
    return (await this.#session.get(path, { isSlow })).body;
  }

  /** Returns the result of a step that the part can do without. A failure is recorded, and gives an empty list. */
  async optional<T>(step: () => Promise<readonly T[]>): Promise<readonly T[]> {
    try {
      return await step();
    } catch (error) {
      this.omit(messageOf(error));
      return [];
    }
  }

  /** Reads the resources that some links name, each only once. Those that fail are recorded and left out. */
  async followAll(links: readonly unknown[]): Promise<unknown[]> {
    const found: unknown[] = [];
    for (const link of distinct(links))
      found.push(...(await this.optional(async () => [await this.follow(link)])));
    return found;
  }

  /** Returns the members on all pages of a collection. A link back to an earlier page ends it. */
  async members(owner: unknown, key: string, options: { isSlow?: boolean } = {}): Promise<unknown[]> {
    const seen = new Set([pathOf(valueAt(owner, key))]);
    const pages: unknown[] = [];
    for (let page = await this.follow(valueAt(owner, key), key, options); ;) {
      const [members, count] = [valueAt(page, "Members"), valueAt(page, "Members@odata.count")];
      // A failure must not pass for an empty list. Some BMCs omit the members of one that is empty.
      if (Array.isArray(members)) pages.push(members);
      else if (count !== 0) throw refused(`the BMC sent the list ${key} without its members`);
      const next = textAt(page, "Members@odata.nextLink") ?? textAt(page, "@odata.nextLink");
      if (next === undefined || seen.has(next)) {
        const all = pages.flat();
        if (typeof count === "number" && count > all.length)
          this.omit(`the BMC sent ${all.length} of the ${count} members of the list ${key}`);
        return all;
      }
      if (seen.add(next).size > most.pages)
        throw refused(`the BMC's list ${key} has more than ${most.pages} pages`);
      page = (await this.#session.get(next, options)).body;
    }
  }

  /** Fetches the members that are only links, which lack the field `key`. Of a long list of links, the last ones are the newest. */
  async resolve(members: readonly unknown[], key: string): Promise<unknown[]> {
    const isLink = (member: unknown): boolean =>
      valueAt(member, key) === undefined && valueAt(member, "Id") === undefined;
    const resolved = members.filter((member) => !isLink(member));
    const links = distinct(members.filter(isLink));
    if (links.length > most.fetchedMembers)
      this.omit(`only the last ${most.fetchedMembers} of the ${links.length} members of a list were read`);
    for (const link of links.slice(-most.fetchedMembers)) {
      const path = pathOf(link);
      const reply = await this.#session.call({ method: "GET", path });
      // OpenBMC has listed members that do not exist.
      if (reply.status === 404) continue;
      if (reply.status !== 200) throw this.#session.failure(`read ${path}`, reply);
      resolved.push(reply.body);
    }
    return resolved;
  }
}

export function pathOf(link: unknown): string {
  return textAt(link, "@odata.id") ?? "";
}

/** Returns the form of a link's path in which it can be compared. BMCs vary its case and its final slash. */
export function keyOf(link: unknown): string {
  return pathOf(link).toLowerCase().replace(/\/$/, "");
}

/** Returns the valid links, without repeats. */
export function distinct(links: readonly unknown[]): unknown[] {
  const byKey = new Map(links.map((link) => [keyOf(link), link]));
  byKey.delete("");
  return [...byKey.values()];
}

/** Returns the links that a resource has under `Links`. */
export function linksOf(resource: unknown, name: string): unknown[] {
  return [valueAt(resource, "Links", name) ?? []].flat();
}

/** Returns a property from the section of any vendor. */
export function oemValue(resource: unknown, key: string): unknown {
  return Object.values(valueAt(resource, "Oem") ?? {})
    .map((section) => valueAt(section, key))
    .find((value) => value !== undefined);
}
