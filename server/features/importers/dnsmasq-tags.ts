import type { DhcpOption } from "../../state/model/node.ts";
import type { Directive } from "./dnsmasq-lines.ts";
import type { Draft, DraftGroup, Machine } from "./draft.ts";
import { dnsmasqOptionCodes, optionExclusion, optionItem, vendorOption } from "./options.ts";
import { lost, type Place, type Reason, reasons } from "./report.ts";

export type TaggedHost = { machine: Machine; tags: Set<string> };

type TaggedOption = { order: number; conditions: readonly string[]; option: DhcpOption };

const unknownTag = lost(
  "depends on a tag that no imported host has, such as that of a dhcp-range; set it in the head's configuration",
);

function tagsWith(prefix: RegExp, { items }: Directive): string[] {
  return items.flatMap(({ text }) => (prefix.test(text) ? [text.slice(text.indexOf(":") + 1)] : []));
}

function holds(conditions: readonly string[], tags: ReadonlySet<string>): boolean {
  return conditions.every((tag) => (tag.startsWith("!") ? !tags.has(tag.slice(1)) : tags.has(tag)));
}

/** Evaluates dnsmasq's tags for each host. Tags become groups, and hosts get the options that dnsmasq would send them. */
export class TagRules {
  readonly #draft: Draft;
  readonly #hosts: readonly TaggedHost[];
  /** The tags that depend only on the host, and not on its request. */
  readonly #fixed: Set<string>;
  readonly #groups = new Map<string, DraftGroup>();
  /** By the first tag that the option requires; "" if it has only negated tags. */
  readonly #options = new Map<string, TaggedOption[]>();
  readonly #ignored: string[][] = [];
  #count = 0;

  constructor(hosts: readonly TaggedHost[], draft: Draft) {
    this.#draft = draft;
    this.#hosts = hosts;
    for (const { machine, tags } of hosts) for (const tag of tags) this.#group(tag, machine.place);
    this.#fixed = new Set([...this.#groups.keys(), "known"]);
    for (const { tags } of hosts) tags.add("known");
  }

  /** Reads `tag-if`, `dhcp-mac` or `dhcp-ignore`. Returns false if the rule depends on the request. */
  readRule(directive: Directive): boolean {
    const conditions = tagsWith(/^(?:tag|net):/, directive);
    if (!this.#areFixed(conditions)) return false;
    if (directive.name === "dhcp-ignore") {
      if (conditions.length > 0) this.#ignored.push(conditions);
      return conditions.length > 0;
    }
    const isMacRule = directive.name === "dhcp-mac";
    const pattern = (directive.items[1]?.text ?? "").split(":");
    const matchesMac = (mac: string): boolean =>
      mac
        .split(":")
        .every(
          (byte, index) => pattern[index] === "*" || pattern[index]?.toLowerCase().padStart(2, "0") === byte,
        );
    const set = isMacRule
      ? [(directive.items[0]?.text ?? "").replace(/^(?:set|net):/, "")]
      : tagsWith(/^set:/, directive);
    for (const tag of set) this.#fixed.add(tag);
    for (const { machine, tags } of this.#hosts) {
      if (!(isMacRule ? machine.macs.some(matchesMac) : holds(conditions, tags))) continue;
      for (const tag of set) {
        tags.add(tag);
        this.#group(tag, directive.place);
      }
    }
    return true;
  }

  readOption({ place, items }: Directive): void {
    // Before `tag:` existed, a tag was a bare word in front of the option.
    const start = items.findIndex(({ text }) => /^(?:\d+$|option6?:|encap:|vi-encap:|vendor:)/.test(text));
    const conditions = items
      .slice(0, Math.max(0, start))
      .map(({ text }) => text.replace(/^(?:tag|net):/, "").replace(/^#/, "!"));
    const name = items[start]?.text.replace(/^option:/, "") ?? "";
    const values = items.slice(start + 1);
    const note = (reason: Reason): void =>
      this.#draft.note(
        place,
        [...conditions.map((tag) => `tag:${tag}`), optionItem(name, values)].join(" "),
        reason,
      );
    if (/^(?:encap:175|vendor:(?:PXEClient|Etherboot))/i.test(name)) return note(reasons.boot);
    if (name.includes(":"))
      return note(name.startsWith("option6") ? lost("DHCPv6 options are not imported") : vendorOption);
    const code = /^\d+$/.test(name) ? Number(name) : dnsmasqOptionCodes.get(name.toLowerCase());
    const excluded = optionExclusion(code);
    if (excluded !== undefined) return note(excluded);
    if (conditions.length === 0) return note(reasons.sharedOption);
    if (!this.#areFixed(conditions)) return note(unknownTag);
    if (code !== 121 && code !== 249 && values.some(({ text, quoted }) => !quoted && text === "0.0.0.0"))
      return note(lost("0.0.0.0 means the dnsmasq server itself; set this option to the head's address"));
    const option = this.#draft.readOption(code, values, place);
    if (!("code" in option)) return note(option);
    const key = conditions.find((tag) => !tag.startsWith("!")) ?? "";
    this.#count += 1;
    if (!this.#options.has(key)) this.#options.set(key, []);
    this.#options.get(key)?.push({ order: this.#count, conditions, option });
    if (conditions.length === 1 && key !== "") this.#group(key, place).options.set(option.code, option);
  }

  /** Gives each host its groups and options, and adds it to the draft. */
  addHosts(): void {
    for (const { machine, tags } of this.#hosts) {
      if (this.#ignored.some((conditions) => holds(conditions, tags))) {
        this.#draft.note(machine.place, machine.name || machine.macs.join(" "), reasons.ignoredHost);
        continue;
      }
      const groups = [...tags].flatMap((tag) => this.#groups.get(tag) ?? []);
      machine.groups = groups.map(({ name }) => name);
      // In dnsmasq the last matching line wins, and here the first group does. The node overrides its groups where they differ.
      const matching = ["", ...tags]
        .flatMap((tag) => this.#options.get(tag) ?? [])
        .filter(({ conditions }) => holds(conditions, tags));
      const sent = new Map(
        matching.sort((a, b) => a.order - b.order).map(({ option }) => [option.code, option]),
      );
      for (const [code, option] of sent)
        if (groups.find(({ options }) => options.has(code))?.options.get(code) !== option)
          machine.options.set(code, option);
      this.#draft.add(machine);
    }
  }

  #areFixed(conditions: readonly string[]): boolean {
    return conditions.every((tag) => this.#fixed.has(tag.replace(/^!/, "")));
  }

  #group(tag: string, place: Place): DraftGroup {
    const group = this.#groups.get(tag) ?? this.#draft.defineGroup(tag, place);
    this.#groups.set(tag, group);
    return group;
  }
}
