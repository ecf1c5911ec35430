import { type Draft, type DraftGroup, itemOf, newMachine, padBytes, type SharedValues } from "./draft.ts";
import { type Entry, findEntries, type KeyRules, reportKeys } from "./entry.ts";
import type { Source } from "./includes.ts";
import { parseJson } from "./json.ts";
import { keaLeaseHeader, readKeaLeases } from "./kea-leases.ts";
import {
  iscOptionCodes,
  optionExclusion,
  optionItem,
  optionTypeOf,
  vendorOption,
  type Word,
} from "./options.ts";
import { lost, reasons } from "./report.ts";

const bootKeys = /^(?:next-server|server-hostname|boot-file-name)$/;

const scopeKeys: KeyRules = [
  [/^(?:reservations|subnet4|shared-networks|option-data|option-def|client-classes)$/],
  [
    /^hosts-databases?$/,
    lost("reservations in a database are not read; import the output of reservation-get-all"),
  ],
  [/lifetime$|-timer$/, reasons.leaseTime],
  [/^(?:subnet|pools|relay|interface|interfaces-config|id|name)$/, reasons.network],
  [bootKeys, reasons.boot],
];

const reservationKeys: KeyRules = [
  [/^(?:hostname|hw-address|client-id|duid|circuit-id|ip-address|option-data|client-classes|subnet-id)$/],
  [bootKeys, reasons.boot],
  [/^(?:comment|user-context)$/, reasons.comment],
  [/^(?:ip-addresses|prefixes)$/, reasons.ipv6],
];

/** Imports the reservations of a Kea DHCPv4 configuration, or a lease file. Client classes become groups. @throws AppError("invalid") */
export function importKea(sources: readonly Source[], draft: Draft): void {
  const isReservation = (entry: Entry): boolean =>
    entry.text("hw-address", "client-id", "duid", "circuit-id", "flex-id") !== "";
  const isScope = (entry: Entry): boolean =>
    ["reservations", "subnet4", "shared-networks"].some((key) => entry.get(key) !== undefined);
  draft.includes.readAll(sources, (source) => {
    if (keaLeaseHeader.test(source.text)) return readKeaLeases(source, draft);
    const values = parseJson(source, draft.includes);
    for (const root of findEntries(values, (entry) => entry.get("Dhcp6") !== undefined))
      draft.note(root.placeOf("Dhcp6"), "Dhcp6", reasons.ipv6);
    const servers = findEntries(
      values,
      (entry) => entry.get("Dhcp4") !== undefined || entry.get("Dhcp6") !== undefined,
    );
    const roots =
      servers.length > 0
        ? servers.flatMap((entry) => entry.entry("Dhcp4") ?? [])
        : findEntries(values, (entry) => isScope(entry) || isReservation(entry));
    for (const root of roots) {
      const reader = new KeaReader(root, draft);
      if (isReservation(root)) reader.readReservation(root);
      else reader.readScope(root);
      reader.reportUnusedClasses();
    }
  });
}

class KeaReader {
  readonly #draft: Draft;
  readonly #classes: ReadonlyMap<string, Entry>;
  readonly #definitions: readonly Entry[];
  readonly #groups = new Map<string, DraftGroup>();

  constructor(root: Entry, draft: Draft) {
    this.#draft = draft;
    this.#classes = new Map(root.entries("client-classes").map((entry) => [entry.text("name"), entry]));
    this.#definitions = root
      .entries("option-def")
      .filter((entry) => (entry.text("space") || "dhcp4") === "dhcp4");
  }

  /** Reads the global level, a shared network or a subnet. */
  readScope(scope: Entry): void {
    reportKeys(scope, scopeKeys, this.#draft, reasons.server);
    for (const option of scope.entries("option-data")) this.#readOption(option, undefined);
    for (const reservation of scope.entries("reservations")) this.readReservation(reservation);
    for (const inner of [...scope.entries("shared-networks"), ...scope.entries("subnet4")])
      this.readScope(inner);
  }

  readReservation(entry: Entry): void {
    const draft = this.#draft;
    const machine = newMachine(entry.place, entry.text("hostname"));
    const [mac, address, circuit] = [
      entry.text("hw-address"),
      entry.text("ip-address"),
      entry.text("circuit-id"),
    ];
    const classes = entry.texts("client-classes");
    if (classes.includes("DROP")) return draft.note(entry.place, itemOf(machine, mac), reasons.ignoredHost);
    if (mac !== "") draft.addMac(machine, padBytes(mac), entry.placeOf("hw-address"));
    if (address !== "" && address !== "0.0.0.0")
      draft.addAddress(machine, address, entry.placeOf("ip-address"));
    for (const key of ["client-id", "duid"])
      for (const id of entry.texts(key))
        draft.addClientId(machine, id.replace(/^'(.*)'$/, "text:$1"), entry.placeOf(key));
    if (circuit !== "")
      draft.note(entry.placeOf("circuit-id"), itemOf(machine, `circuit-id ${circuit}`), reasons.circuit);
    machine.groups = [...new Set(classes.map((name) => this.#group(name, entry).name))];
    for (const option of entry.entries("option-data")) {
      const isHostName = option.text("name") === "host-name" || option.text("code") === "12";
      if (isHostName && machine.name === "") machine.name = option.text("data");
      else this.#readOption(option, machine);
    }
    reportKeys(entry, reservationKeys, draft);
    const isEmpty =
      machine.name === "" && address === "" && machine.macs.length + machine.clientIds.length === 0;
    if (!isEmpty) draft.add(machine);
  }

  reportUnusedClasses(): void {
    for (const [name, entry] of this.#classes) {
      if (this.#groups.has(name)) continue;
      const hasOptions = entry
        .entries("option-data")
        .some((option) => (optionExclusion(this.#codeOf(option))?.kind ?? "lost") === "lost");
      this.#draft.note(
        entry.place,
        `class ${name}`,
        hasOptions ? lost("only classes that reservations name are imported") : reasons.boot,
      );
    }
  }

  #group(name: string, reservation: Entry): DraftGroup {
    const known = this.#groups.get(name);
    if (known !== undefined) return known;
    const definition = this.#classes.get(name);
    const group = this.#draft.defineGroup(name, (definition ?? reservation).place);
    this.#groups.set(name, group);
    for (const option of definition?.entries("option-data") ?? []) this.#readOption(option, group);
    if (definition !== undefined)
      reportKeys(
        definition,
        [[/^(?:name|option-data)$/], [bootKeys, reasons.boot], [/lifetime$/, reasons.leaseTime]],
        this.#draft,
      );
    return group;
  }

  #codeOf(option: Entry): number | undefined {
    const name = option.text("name");
    const code =
      option.text("code") || this.#definitions.find((each) => each.text("name") === name)?.text("code");
    return code === undefined ? iscOptionCodes.get(name) : Number(code);
  }

  #readOption(entry: Entry, owner: SharedValues | undefined): void {
    const code = this.#codeOf(entry);
    const definition = this.#definitions.find((each) => Number(each.text("code")) === code);
    const type = definition && optionTypeOf(definition.text("type"));
    const isBinary = entry.text("csv-format") === "false" || definition?.text("type") === "binary";
    const words = entry.text("never-send") === "true" ? [] : wordsOf(entry.text("data"), isBinary);
    const result =
      (entry.text("space") || "dhcp4") === "dhcp4"
        ? owner === undefined
          ? (optionExclusion(code) ?? reasons.sharedOption)
          : definition?.text("type") === "record" && code !== 121 && !isBinary
            ? lost("record types are not supported")
            : this.#draft.readOption(
                code,
                words,
                entry.place,
                isBinary && words.length === 1 && words[0]?.quoted === true ? "text" : type,
              )
        : vendorOption;
    if ("code" in result) owner?.options.set(result.code, result);
    else this.#draft.note(entry.place, optionItem(entry.text("name", "code"), words), result);
  }
}

/** Binary data is hexadecimal, or text in single quotes. Other data is split at commas that have no backslash. */
function wordsOf(data: string, isBinary: boolean): Word[] {
  if (data === "") return [];
  if (!isBinary)
    return data
      .split(/(?<!\\),/)
      .map((item) => ({ text: item.trim().replaceAll("\\,", ","), quoted: item.includes(":") }));
  const text = /^'(.*)'$/s.exec(data)?.[1];
  if (text !== undefined) return [{ text, quoted: true }];
  const bytes = /[: ]/.test(data) ? data.split(/[: ]/) : (data.replace(/^0x/i, "").match(/..?/g) ?? []);
  const isSingleByte = bytes.length === 1;
  return [
    isSingleByte
      ? { text: String.fromCharCode(Number.parseInt(bytes.join(""), 16)), quoted: true }
      : { text: bytes.join(":"), quoted: false },
  ];
}
