import { messageOf } from "../../../base/lib/errors.ts";
import { clipped } from "../../../base/lib/limits.ts";
import type { PowerTarget } from "../../../state/model/power.ts";
import type { BmcEvent, BmcInventory, BmcPart } from "../../../state/model/responses/bmc.ts";
import { quoted, refused } from "../failures.ts";
import { textAt, valueAt } from "./replies.ts";
import type { RedfishSession } from "./session.ts";

type Values = NonNullable<BmcInventory["firmware"]>;

const most = { pages: 100, fetchedMembers: 200, settings: 5000, events: 100, text: 200 };

/** The logs of hardware events. Dell and AMI call it SEL, HPE IML, Supermicro Log1, OpenBMC EventLog and Lenovo PlatformLog. */
const systemLog = /\/(?:sel|iml|log1|eventlog|platformlog)\/?$/i;
/** The other logs of a BMC itself record logins and changes. */
const managerLog = /\/sel\/?$/i;

/** Until its clock is set, a BMC counts from 1970 or 2000. An earlier time than this says nothing about the age of an entry. */
const earliestEventMs = Date.UTC(2001, 0);

/** Reads the firmware versions, the BIOS settings and the event log of a Redfish system. It changes nothing. */
export class RedfishInventory {
  readonly #target: PowerTarget;
  readonly #session: RedfishSession;
  readonly #system: unknown;

  constructor(target: PowerTarget, session: RedfishSession, system: unknown) {
    this.#target = target;
    this.#session = session;
    this.#system = system;
  }

  /** A part that fails does not affect the others. */
  async read(parts: readonly BmcPart[]): Promise<BmcInventory> {
    const readers = {
      firmware: () => this.#firmware(),
      settings: () => this.#settings(),
      log: () => this.#log(),
    };
    const inventory: BmcInventory = { errors: {} };
    for (const part of parts) {
      try {
        Object.assign(inventory, { [part]: await readers[part]() });
      } catch (error) {
        this.#target.signal.throwIfAborted();
        inventory.errors[part] = messageOf(error);
      }
    }
    return inventory;
  }

  async #firmware(): Promise<Values> {
    const service = await this.#follow(await this.#session.root(), "UpdateService");
    const links = await this.#members(service, "FirmwareInventory");
    // Dell also lists the versions that are kept for a rollback, and those that wait to be installed.
    const installed = links.filter((link) => !/\/(?:Previous|Available|Current)-[^/]*$/.test(pathOf(link)));
    return (await this.#resolve(installed, "Version")).flatMap((item) => {
      const [name, version] = [textAt(item, "Name") ?? textAt(item, "Id"), textAt(item, "Version")];
      if (name === undefined || version === undefined) return [];
      // Dell appends the MAC address to the name of a NIC.
      return { name: short(name.replace(/ - (?:[\da-f]{2}:){5,7}[\da-f]{2}$/i, "")), value: short(version) };
    });
  }

  async #settings(): Promise<Values> {
    const attributes = valueAt(await this.#follow(this.#system, "Bios"), "Attributes");
    if (typeof attributes !== "object" || attributes === null)
      throw refused("the BMC lists no BIOS settings");
    return Object.entries(attributes)
      .filter(([name, value]) => typeof value !== "object" && !/passw|pwd|passphrase|secret/i.test(name))
      .slice(0, most.settings)
      .map(([name, value]) => ({ name: short(name), value: short(String(value)) }));
  }

  async #log(): Promise<BmcEvent[]> {
    const service = await this.#findLog();
    const entries = await this.#resolve(await this.#members(service, "Entries"), "Severity");
    // The clock of a new BMC is often wrong, so the age of an entry is measured by that clock.
    const bmcNowMs = Date.parse(textAt(service, "DateTime") ?? "");
    const nowMs = Date.now();
    return entries
      .filter(isOpenProblem)
      .map((entry) => {
        const createdMs = Date.parse(textAt(entry, "Created") ?? textAt(entry, "EventTimestamp") ?? "");
        return { entry, atMs: createdMs <= bmcNowMs ? nowMs - (bmcNowMs - createdMs) : createdMs };
      })
      .toSorted((one, other) => (other.atMs || 0) - (one.atMs || 0))
      .slice(0, most.events)
      .map(({ entry, atMs }) => ({
        severity: textAt(entry, "Severity") === "Critical" ? "critical" : "warning",
        message: quoted(
          clipped(textAt(entry, "Message") ?? textAt(entry, "MessageId") ?? "no message"),
          this.#target.bmc,
        ),
        ...(atMs >= earliestEventMs && { atMs: Math.min(atMs, nowMs) }),
      }));
  }

  async #findLog(): Promise<unknown> {
    const find = async (owner: unknown, name: RegExp): Promise<unknown> => {
      if (valueAt(owner, "LogServices") === undefined) return undefined;
      const link = (await this.#members(owner, "LogServices")).find((each) => name.test(pathOf(each)));
      return link === undefined ? undefined : await this.#follow(link);
    };
    const manager = valueAt(this.#system, "Links", "ManagedBy", "0");
    const service =
      (await find(this.#system, systemLog)) ??
      (manager === undefined ? undefined : await find(await this.#follow(manager), managerLog));
    if (service === undefined) throw refused("the BMC has no hardware event log");
    return service;
  }

  /** Reads the resource that the link at `keys` names. */
  async #follow(owner: unknown, ...keys: string[]): Promise<unknown> {
    const path = pathOf(valueAt(owner, ...keys));
    if (path === "") throw refused(`the BMC has no ${keys.at(-1) ?? "such"} resource`);
    return (await this.#session.get(path)).body;
  }

  /** Returns the members on all pages of a collection. A link back to an earlier page ends it. */
  async #members(owner: unknown, key: string): Promise<unknown[]> {
    const seen = new Set([pathOf(valueAt(owner, key))]);
    const pages: unknown[] = [];
    for (let page = await this.#follow(owner, key); ;) {
      const members = valueAt(page, "Members");
      // A failure must not pass for an empty list. Some BMCs omit the members of one that is empty.
      if (Array.isArray(members)) pages.push(members);
      else if (valueAt(page, "Members@odata.count") !== 0)
        throw refused(`the BMC sent the list ${key} without its members`);
      const next = textAt(page, "Members@odata.nextLink") ?? textAt(page, "@odata.nextLink");
      if (next === undefined || seen.has(next)) return pages.flat();
      if (seen.add(next).size > most.pages)
        throw refused(`the BMC's list ${key} has more than ${most.pages} pages`);
      page = (await this.#session.get(next)).body;
    }
  }

  /** Fetches the members that are only links, which lack the field `key`. Of a long list of links, the last ones are the newest. */
  async #resolve(members: readonly unknown[], key: string): Promise<unknown[]> {
    const isLink = (member: unknown): boolean =>
      valueAt(member, key) === undefined && valueAt(member, "Id") === undefined;
    const resolved = members.filter((member) => !isLink(member));
    for (const link of members.filter(isLink).slice(-most.fetchedMembers)) {
      const path = pathOf(link);
      const reply = path === "" ? undefined : await this.#session.call({ method: "GET", path });
      // OpenBMC has listed members that do not exist.
      if (reply === undefined || reply.status === 404) continue;
      if (reply.status !== 200) throw this.#session.failure(`read ${path}`, reply);
      resolved.push(reply.body);
    }
    return resolved;
  }
}

function pathOf(link: unknown): string {
  return textAt(link, "@odata.id") ?? "";
}

function isOpenProblem(entry: unknown): boolean {
  const isOver =
    textAt(entry, "EntryCode") === "Deassert" ||
    valueAt(entry, "Resolved") === true ||
    valueAt(entry, "Oem", "Hpe", "Repaired") === true;
  return !isOver && /^(?:Warning|Critical)$/.test(textAt(entry, "Severity") ?? "");
}

function short(text: string): string {
  return clipped(text.trim(), most.text);
}
