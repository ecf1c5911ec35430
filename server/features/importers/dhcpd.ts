import { isBootStatement, itemOfStatement, reasonOf, settingName } from "./dhcpd-notes.ts";
import { parseDhcpd, type Statement } from "./dhcpd-statements.ts";
import {
  type Draft,
  type DraftGroup,
  itemOf,
  type Machine,
  newMachine,
  padBytes,
  type SharedValues,
} from "./draft.ts";
import type { Source } from "./includes.ts";
import { isBmcName, splitName } from "./node-names.ts";
import {
  iscOptionCodes,
  optionExclusion,
  optionItem,
  type OptionType,
  optionTypeOf,
  vendorOption,
} from "./options.ts";
import { changed, lost, type Place, reasons } from "./report.ts";

/** `values` receives the options of the enclosing group or host. It is undefined at the level of the file or a network. */
type Scope = { values?: SharedValues; group?: DraftGroup; host?: Host; booting: Booting };

/** `deny booting` applies to its whole scope, wherever it is written. */
type Booting = { isDenied?: boolean; outer?: Booting };

type Host = {
  machine: Machine;
  label: string;
  booting: Booting;
  isDynamic: boolean;
  isDeleted: boolean;
  ddnsName?: string;
};

/** Imports dhcpd.conf(5) and dhcpd.leases(5). A `group` becomes a group with its options. @throws AppError("invalid") */
export function importDhcpd(sources: readonly Source[], draft: Draft): void {
  const reader = new DhcpdReader(draft);
  const scope = { booting: {} };
  draft.includes.readAll(sources, (source) => reader.read(parseDhcpd(source), scope));
  reader.finish();
}

class DhcpdReader {
  readonly #draft: Draft;
  readonly #definitions = new Map<
    string,
    { code: number; type: OptionType | undefined; isRecord: boolean }
  >();
  readonly #groups = new Map<string, DraftGroup>();
  /** By label. */
  readonly #hosts = new Map<string, Host[]>();
  /** By address. A lease file is a log, in which the last entry counts. */
  readonly #leases = new Map<string, Machine>();

  constructor(draft: Draft) {
    this.#draft = draft;
  }

  read(statements: readonly Statement[], scope: Scope): void {
    for (const statement of statements) {
      if (scope.host !== undefined && this.#readHostStatement(statement, scope.host)) continue;
      this.#readStatement(statement, scope);
    }
  }

  finish(): void {
    for (const { machine, label, booting } of [...this.#hosts.values()].flat()) {
      if (isDenied(booting)) this.#draft.note(machine.place, label, reasons.ignoredHost);
      else this.#draft.add(machine);
    }
    for (const lease of this.#leases.values()) this.#draft.leases.push(lease);
  }

  #readStatement(statement: Statement, scope: Scope): void {
    const { place, keyword, words, block } = statement;
    const argument = words[1]?.text ?? "";
    if (keyword === "include")
      return this.#draft.includes.follow(argument, place, (source) => this.read(parseDhcpd(source), scope));
    if (/^(?:allow|deny|ignore)$/.test(keyword) && argument.toLowerCase() === "booting") {
      scope.booting.isDenied = keyword !== "allow";
      return;
    }
    if (
      block === undefined &&
      /^(?:option|supersede)$/.test(keyword) &&
      !settingName(statement).startsWith("server.")
    )
      return this.#readOption(statement, scope);
    if (block !== undefined && keyword === "host") return this.#readHost(argument, place, block, scope);
    if (block !== undefined && keyword === "group") return this.#readGroup(argument, place, block, scope);
    if (block !== undefined && keyword === "lease") return this.#readLease(argument, place, block);
    this.#draft.note(place, itemOfStatement(statement), reasonOf(statement));
    const inner = {
      ...(scope.group === undefined ? {} : { group: scope.group }),
      booting: { outer: scope.booting },
    };
    if (/^(?:subnet6?|shared-network|pool6?)$/.test(keyword)) this.read(block ?? [], inner);
    else this.read(declarationsIn(block ?? []), inner);
  }

  #readGroup(name: string, place: Place, block: readonly Statement[], scope: Scope): void {
    const group = this.#draft.defineGroup(name, place);
    this.#groups.set(name, group);
    if (scope.group !== undefined) group.groups.push(scope.group.name);
    this.read(block, { values: group, group, booting: { outer: scope.booting } });
  }

  #readHost(label: string, place: Place, block: readonly Statement[], scope: Scope): void {
    const machine = newMachine(place, label);
    if (scope.group !== undefined) machine.groups.push(scope.group.name);
    const host: Host = {
      machine,
      label,
      booting: { outer: scope.booting },
      isDynamic: false,
      isDeleted: false,
    };
    this.read(block, { values: machine, host, booting: host.booting });
    if (machine.name === label && host.ddnsName !== undefined) machine.name = host.ddnsName;
    const isRenamed = splitName(machine.name).label !== splitName(label).label;
    // A BMC often has the host name of its node, and must not become one of the node's NICs.
    if (isBmcName(label) && !isBmcName(machine.name)) machine.name = label;
    else if (isRenamed)
      this.#draft.note(
        place,
        `${label} -> ${machine.name}`,
        changed("the node is named after the host name that dhcpd sends"),
      );
    else if (splitName(machine.name).domain === "") machine.name = label;
    // In a lease file, a later declaration replaces or deletes an earlier one.
    if (host.isDeleted) this.#hosts.delete(label);
    else if (host.isDynamic || !this.#hosts.has(label)) this.#hosts.set(label, [host]);
    else this.#hosts.get(label)?.push(host);
  }

  /** Returns false for a statement that is not specific to a host. */
  #readHostStatement(statement: Statement, host: Host): boolean {
    const draft = this.#draft;
    const { place, keyword } = statement;
    const { machine } = host;
    const name = settingName(statement).replace(/^server\./, "");
    const values = statement.words
      .slice(name === keyword ? 1 : 2)
      .filter(({ text, quoted }) => quoted || !/^[,=]$/.test(text));
    const [first = { text: "", quoted: false }, second, third] = values;
    const addClientId = ({ text, quoted }: typeof first): void =>
      draft.addClientId(machine, quoted ? Buffer.from(text, "latin1").toString("hex") : text, place);
    if (keyword === "hardware") {
      if (first.text.toLowerCase() === "ethernet") draft.addMac(machine, padBytes(second?.text ?? ""), place);
      else
        draft.note(
          place,
          itemOf(machine, `${first.text} ${second?.text}`),
          lost("only Ethernet addresses are supported"),
        );
    } else if (keyword === "fixed-address") {
      for (const { text } of values) {
        if (!/[a-z]/i.test(text)) draft.addAddress(machine, text, place);
        else if ((machine.ip ?? machine.addressName ?? machine.unreadAddress) === undefined)
          machine.addressName = text;
        else draft.note(place, itemOf(machine, text), reasons.secondAddress);
      }
    } else if (name === "host-name" && values.length === 1) machine.name = first.text || host.label;
    else if (name === "ddns-hostname" && values.length === 1 && first.text !== "") host.ddnsName = first.text;
    else if (name === "dhcp-client-identifier" || keyword === "uid") addClientId(first);
    else if (keyword === "host-identifier" && third !== undefined) {
      if (/client-id/i.test(second?.text ?? "")) addClientId(third);
      else
        draft.note(
          place,
          itemOf(machine, `${second?.text} ${third.text}`),
          /^agent\./i.test(second?.text ?? "") ? reasons.circuit : reasons.unsupported,
        );
    } else if (keyword === "group" && statement.block === undefined) {
      const group = this.#groups.get(first.text) ?? draft.group(first.text, place);
      if (group !== undefined) machine.groups.unshift(group.name);
    } else if (keyword === "dynamic") host.isDynamic = true;
    else if (keyword === "deleted") host.isDeleted = true;
    else return false;
    return true;
  }

  #readOption(statement: Statement, { values }: Scope): void {
    const { place, words } = statement;
    const name = settingName(statement);
    if (name === "space") return;
    if (words[2]?.text === "code") {
      const definition = words
        .slice(4)
        .map(({ text }) => text)
        .join(" ");
      this.#definitions.set(name, {
        code: Number(words[3]?.text),
        type: optionTypeOf(definition),
        isRecord: definition.includes("{"),
      });
      return;
    }
    const items = words.slice(2).filter(({ text, quoted }) => quoted || !/^[,=]$/.test(text));
    const note = (reason: Parameters<Draft["note"]>[2]): void =>
      this.#draft.note(place, optionItem(name, items), reason);
    if (isBootStatement(statement)) return note(reasons.boot);
    if (name.includes(".")) return note(vendorOption);
    const defined = this.#definitions.get(name);
    const numbered = /^(?:option|unknown)-(\d{1,3})$/.exec(name)?.[1];
    const code =
      defined?.code ?? iscOptionCodes.get(name) ?? (numbered === undefined ? undefined : Number(numbered));
    if (values === undefined) return note(optionExclusion(code) ?? reasons.sharedOption);
    if (
      items.some(({ text, quoted }) => !quoted && text === "(") ||
      (defined?.isRecord === true && code !== 121 && code !== 249)
    )
      return note(optionExclusion(code) ?? lost("expressions and record types are not supported"));
    const option = this.#draft.readOption(code, items, place, defined?.type);
    if ("code" in option) values.options.set(option.code, option);
    else note(option);
  }

  #readLease(address: string, place: Place, block: readonly Statement[]): void {
    const value = (keyword: string, index: number): string | undefined =>
      block.find((each) => each.keyword === keyword)?.words[index]?.text;
    const mac = value("hardware", 2);
    this.#leases.delete(address);
    if (mac === undefined || (value("binding", 2) ?? "active") !== "active") return;
    const lease = newMachine(place, value("client-hostname", 1));
    this.#draft.addMac(lease, mac, place);
    this.#draft.addAddress(lease, address, place);
    this.#leases.set(address, lease);
  }
}

function isDenied(booting: Booting | undefined): boolean {
  return booting !== undefined && (booting.isDenied ?? isDenied(booting.outer));
}

/** Host declarations are global, so they count even inside a class or a condition. */
function declarationsIn(block: readonly Statement[]): Statement[] {
  return block.flatMap((each) =>
    /^(?:host|group)$/.test(each.keyword) ? [each] : declarationsIn(each.block ?? []),
  );
}
