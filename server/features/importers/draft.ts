import { undecodable } from "../../base/lib/decode-text.ts";
import { AppError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { plainValue, readIpv4, readMac } from "../../base/lib/read-address.ts";
import type { LoaderKind } from "../../state/model/arch.ts";
import { toLabel } from "../../state/model/host-name.ts";
import { isImageName } from "../../state/model/image-reference.ts";
import {
  type ClientId,
  parseClientId,
  parseRelayPort,
  parseUuid,
  type RelayPort,
  type Uuid,
} from "../../state/model/machine-identity.ts";
import { type DhcpOption, isNodeName, nameError, type SshHostKey } from "../../state/model/node.ts";
import { readSerial, type Serial } from "../../state/model/serial-number.ts";
import type { Settings } from "../../state/model/settings/settings.ts";
import { allGroup } from "../../state/model/lineage.ts";
import type { ColumnChoice } from "./formats.ts";
import { HostTable } from "./host-table.ts";
import { type FileSystem, Includes } from "./includes.ts";
import { convertOption, optionExclusion, type OptionType, type Word } from "./options.ts";
import { changed, ImportReport, irrelevant, lost, type Place, type Reason, reasons } from "./report.ts";

/** The values that both machines and groups have. */
export type SharedValues = {
  groups: string[];
  image?: string | undefined;
  loader?: LoaderKind | undefined;
  kernelArguments: string[];
  omittedKernelArguments?: string[];
  /** By option code. */
  options: Map<number, DhcpOption>;
  settings?: Settings | undefined;
};

/** `place` is where the files first name the group. */
export type DraftGroup = SharedValues & { name: string; place: Place };

export const bmcFields = ["address", "mac", "user", "password", "port", "system"] as const;

/** The values of a BMC as they are written in the file. */
export type Bmc = { [Field in (typeof bmcFields)[number]]?: string | undefined };

/** One entry of an imported file. Several entries may describe the same machine. */
export type Machine = SharedValues & {
  place: Place;
  /** As written, possibly with a domain. Empty if the entry has none. */
  name: string;
  /** The boot NIC comes first. */
  macs: Mac[];
  ip?: Ipv4 | undefined;
  /** A host name that the file has in place of the address. */
  addressName?: string | undefined;
  /** What the file has in place of a usable address. */
  unreadAddress?: string | undefined;
  /** Set if `addressName` may belong to another network than the one from which the machine boots. */
  prefersOwnName?: boolean | undefined;
  /** The name of a variable that was not read, but seems to hold the address. */
  addressVariable?: string | undefined;
  serial?: Serial | undefined;
  /** Set for a row of a delivery list. It is a machine even if its serial number is unusable, so that later rows keep their names. */
  isDelivered?: boolean | undefined;
  /** The entry of the row above, if this row has further values of the same machine. */
  continues?: Machine | undefined;
  /** Set for a row that describes one NIC of a BMC, which may have several. */
  isBmcRow?: boolean | undefined;
  /** The position among all entries when the files are in the order of the arguments. */
  position?: number | undefined;
  uuid?: Uuid | undefined;
  clientIds: ClientId[];
  relayPort?: RelayPort | undefined;
  note?: string | undefined;
  machineId?: string | undefined;
  sshHostKey?: SshHostKey | undefined;
  bmc: Bmc;
  /** Set for a row of an exported table, which is a node even if its name is that of a BMC. */
  isNode?: boolean | undefined;
};

export function newMachine(place: Place, name = ""): Machine {
  return {
    place,
    name,
    macs: [],
    clientIds: [],
    groups: [],
    kernelArguments: [],
    options: new Map(),
    bmc: {},
  };
}

/** Prefixes an item of a note with the name of its machine. */
export function itemOf({ name }: { name: string }, item: string): string {
  return name === "" ? item : `${name} ${item}`;
}

/** Restores leading zeros in a MAC address, for programs that define a single digit as a whole byte. */
export function padBytes(text: string): string {
  return text.replaceAll(/(?<=^|:)[\da-f](?=:|$)/gi, "0$&");
}

export function splitWords(text: string): string[] {
  return text.split(/\s+/).filter((word) => word !== "");
}

/** What the importers have read so far, from all files. */
export class Draft {
  readonly report = new ImportReport();
  readonly hosts = new HostTable();
  readonly includes: Includes;
  readonly machines: Machine[] = [];
  /** Dynamic leases. They become nodes only if the files define no machine. */
  readonly leases: Machine[] = [];
  readonly groups = new Map<string, DraftGroup>();
  readonly #files: FileSystem;
  #machineCount = 0;
  readonly #groupSuffixes = new Map<string, number>();

  /** The columns and variables that the user has assigned to fields. */
  readonly choices: readonly ColumnChoice[];
  readonly usedChoices = new Set<ColumnChoice>();
  /** True if the user has asked for the passwords of BMCs. */
  readonly readsSecrets: boolean;
  readonly canAsk: boolean;

  constructor(files: FileSystem, choices: readonly ColumnChoice[], readsSecrets: boolean, canAsk = false) {
    this.#files = files;
    this.canAsk = canAsk;
    this.readsSecrets = readsSecrets;
    this.choices = choices;
    this.includes = new Includes(files, this.report);
  }

  note(place: Place, what: string, reason: Reason): void {
    this.report.add(place, what, reason);
  }

  /** Refuses a value that the import uses if any text in it could not be decoded. The message does not quote it, because it may be a password. */
  checkDecoded(value: unknown, { file, line }: Place, what = "a value"): void {
    const encoding = this.#files.failedEncoding?.();
    if (encoding === undefined || !hasUndecodable(value)) return;
    const message = `${file}:${line}: the encoding of ${what} is not ${encoding.toUpperCase()}`;
    throw new AppError("invalid", message, { reason: { code: "undecodable" } });
  }

  add(machine: Machine): void {
    // A list may have dozens of rows for the parts of each machine.
    const isPart =
      machine.name === "" &&
      (machine.continues !== undefined ||
        (machine.serial !== undefined && machine.serial === this.machines.at(-1)?.serial));
    if (!isPart && (this.#machineCount += 1) > limits.nodes)
      throw new AppError("invalid", `${machine.place.file} ${exceedsLimit(limits.nodes, "nodes")}`);
    this.machines.push(machine);
  }

  readMac(owner: Machine, text: string, place: Place): Mac | undefined {
    this.checkDecoded(text, place);
    const { value, error } = readMac(text);
    if (error !== undefined) this.note(place, itemOf(owner, text), lost(error));
    return value;
  }

  addMac(machine: Machine, text: string, place: Place): void {
    const mac = this.readMac(machine, text, place);
    if (mac !== undefined && !machine.macs.includes(mac)) machine.macs.push(mac);
  }

  /** Sets the machine's address. If it is not readable, the machine is marked so that it cannot get another one unnoticed. */
  addAddress(machine: Machine, text: string, place: Place): void {
    this.checkDecoded(text, place);
    const { value, error = unusableError(value) } = readIpv4(text);
    const isFirst = (machine.ip ?? machine.unreadAddress ?? machine.addressName) === undefined;
    if (error !== undefined) {
      this.note(place, itemOf(machine, text), lost(error));
      if (isFirst) machine.unreadAddress = text;
    } else if (isFirst) machine.ip = value;
    else if (value !== machine.ip) this.note(place, itemOf(machine, text), reasons.secondAddress);
  }

  /** Sets the machine's address from a value that may also be a host name. The machine's own name adds nothing. */
  addAddressOrName(machine: Machine, text: string, place: Place): void {
    if (/^[\da-f]*:[\da-f:]*$/i.test(text)) return this.note(place, itemOf(machine, text), reasons.ipv6);
    if (!/^[\w.-]+$/.test(text) || /^[\d.]+$/.test(text)) {
      if (text !== machine.name) this.addAddress(machine, text, place);
      return;
    }
    const [label, own] = [text, machine.name].map((name) => name.toLowerCase().split(".", 1)[0]);
    if (label === own || /^(?:dhcp|auto)$/i.test(text)) return;
    if ((machine.ip ?? machine.unreadAddress) === undefined) machine.addressName ??= text;
    if (machine.addressName !== text) this.note(place, itemOf(machine, text), reasons.otherName);
  }

  addSerial(machine: Machine, text: string, place: Place): void {
    if (text === "") return;
    this.checkDecoded(text, place);
    const { value, error } = readSerial(plainValue(text));
    machine.serial = value;
    // Other programs record whatever the firmware reports, and a machine with a MAC address does not need it.
    const isNeeded = machine.isDelivered === true || machine.macs.length === 0;
    if (error !== undefined) this.note(place, itemOf(machine, text), (isNeeded ? lost : irrelevant)(error));
  }

  addUuid(machine: Machine, text: string, place: Place): void {
    if (text === "") return;
    machine.uuid = parseUuid(text);
    if (machine.uuid === undefined)
      this.note(place, itemOf(machine, text), lost("is not a UUID that identifies a machine"));
  }

  /** Sets the switch port, unless both values are empty. */
  addSwitchPort(machine: Machine, switchName: string, port: string, place: Place): void {
    if (switchName === "" && port === "") return;
    machine.relayPort = parseRelayPort(`${switchName}/${port}`);
    if (machine.relayPort === undefined)
      this.note(
        place,
        itemOf(machine, `${switchName}/${port}`),
        lost("is not a switch with one of its ports"),
      );
  }

  readOption(
    code: number | undefined,
    words: readonly Word[],
    place: Place,
    type?: OptionType,
  ): DhcpOption | Reason {
    if (optionExclusion(code) === undefined) this.checkDecoded(words, place);
    return convertOption(code, words, type);
  }

  /** Returns the password if the user has asked for passwords. */
  secret(text: string | undefined): string | undefined {
    return (this.readsSecrets && text) || undefined;
  }

  /** `text` is hexadecimal, or has the prefix `text:`. */
  addClientId(machine: Machine, text: string, place: Place): void {
    const id = parseClientId(text);
    if (id === undefined)
      this.note(place, itemOf(machine, text), lost("is not a client identifier of 2 to 255 bytes"));
    else machine.clientIds.push(id);
  }

  /** Returns the group with this name, and creates it if needed. */
  group(text: string, place: Place): DraftGroup | undefined {
    this.checkDecoded(text, place);
    const name = isNodeName(text) ? text : toLabel(text);
    if (name === undefined || nameError("group", name) !== undefined) {
      const builtIn = irrelevant("the group all is built in and contains every node");
      this.note(place, text, name === "all" ? builtIn : lost("cannot be converted to a group name"));
      return undefined;
    }
    const known = this.groups.get(name);
    if (known === undefined && name !== text) this.note(place, `${text} -> ${name}`, groupRenamed);
    return known ?? this.#createGroup(name, place);
  }

  /** Returns the group that a row `@NAME` of a table gives values to. Unlike a member's list, such a row can name `all`. */
  groupOfRow(text: string, place: Place): DraftGroup | undefined {
    return text === allGroup
      ? (this.groups.get(text) ?? this.#createGroup(text, place))
      : this.group(text, place);
  }

  join(member: SharedValues, text: string, place: Place): void {
    const group = this.group(text, place);
    if (group !== undefined && !member.groups.includes(group.name)) member.groups.push(group.name);
  }

  /** Creates a group with values of its own. It gets another name if this one is invalid or taken. */
  defineGroup(text: string, place: Place): DraftGroup {
    this.checkDecoded(text, place);
    const label = (isNodeName(text) ? text : toLabel(text)) ?? `group-${place.line}`;
    let name = nameError("group", label) === undefined ? label : `${label}-nodes`;
    while (this.groups.has(name)) {
      const suffix = (this.#groupSuffixes.get(label) ?? 1) + 1;
      this.#groupSuffixes.set(label, suffix);
      name = `${label.slice(0, 55)}-${suffix}`;
    }
    if (name !== text) this.note(place, `${text || "group without a name"} -> ${name}`, groupRenamed);
    return this.#createGroup(name, place);
  }

  /** Converts another program's image name. A node that names a missing image fails the plan, which is safer than booting the default. */
  imageName(text: string, place: Place): string | undefined {
    this.checkDecoded(text, place);
    if (text === "" || isImageName(text)) return text || undefined;
    const dotted = text.toLowerCase().replaceAll(/[^a-z0-9.]+/g, "-");
    const name = isImageName(dotted) ? dotted : (toLabel(text.slice(-60)) ?? "unnamed");
    this.note(
      place,
      `${text} -> ${name}`,
      changed("image names have only lower-case letters, digits, dots and hyphens"),
    );
    return name;
  }

  #createGroup(name: string, place: Place): DraftGroup {
    const group = { name, place, groups: [], kernelArguments: [], options: new Map() };
    this.groups.set(name, group);
    return group;
  }
}

function hasUndecodable(value: unknown): boolean {
  if (typeof value === "string") return value.includes(undecodable);
  return typeof value === "object" && value !== null && Object.entries(value).flat().some(hasUndecodable);
}

/** Returns why no node can have an address: it is unspecified, loopback, multicast or reserved (RFC 6890). */
function unusableError(ip: Ipv4 | undefined): string | undefined {
  return /^(?:0|127|22[4-9]|2[3-5]\d)\./.test(ip ?? "")
    ? "is not an address that a node can have"
    : undefined;
}

const groupRenamed = changed("group names are unique, and have only lower-case letters, digits and hyphens");
