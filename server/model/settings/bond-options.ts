import type { ValidationError } from "../../lib/errors.ts";
import { parseIpv4 } from "../../lib/ipv4.ts";
import { parseMac } from "../../lib/mac.ts";
import { type BondOptionRow, bondOptionRows, type ValueKind } from "./bond-option-table.ts";
import type { Bond, BondMode } from "./settings.ts";

/** The mode of a bond that names none: the only one that asks nothing of the switches. */
export const defaultBondMode: BondMode = "active-backup";

/** In milliseconds; of a bond that says nothing of how it notices a dead port: the driver's own default is never to notice. */
const defaultMiimon = "100";

/** An option that holds for a bond: the driver's name, its value in the driver's words, a list where it takes several. */
export type BondSetting = {
  name: string;
  value: string | readonly string[];
  /** As systemd.netdev(5) has it. Absent: it knows no such option, or no such value. */
  networkd?: { key: string; value: string };
  ifenslave: boolean;
  networkManager: boolean;
};

/** What can be read in a bond's options, and what is wrong with the rest. `ports`: all of the bond's, in order. */
export function readBondOptions(
  bond: Pick<Bond, "mode" | "options">,
  ports: readonly string[],
): { settings: BondSetting[]; faults: ValidationError[] } {
  const { mode = defaultBondMode, options = {} } = bond;
  const faults: ValidationError[] = Object.keys(options)
    .filter((option) => !bondOptionRows.some(({ name }) => name === option))
    .map((option) => ({ path: [option], message: unknownText(option) }));
  const settings: BondSetting[] = [];
  for (const row of bondOptionRows) {
    const given = options[row.name];
    if (given === undefined) continue;
    const value = readValue(row.value, given, ports);
    if (value === undefined)
      faults.push({ path: [row.name], message: `expected ${wantedText(row.value)}, found ${shown(given)}` });
    else if (row.modes?.includes(mode) === false)
      faults.push({
        path: [row.name],
        message: `is not supported in mode ${mode}, only in ${row.modes.join(", ")}`,
      });
    else settings.push(settingOf(row, value));
  }
  faults.push(...faultsBetween(settings));
  return { settings, faults };
}

/** What is wrong with a bond's options: every fault, by option. */
export function bondOptionFaults(
  bond: Pick<Bond, "mode" | "options">,
  ports: readonly string[],
): ValidationError[] {
  return readBondOptions(bond, ports).faults;
}

/**
 * The options with what follows where nothing is said: how a dead port is noticed, whom ARP asks (the head), and of redundancy pairs the
 * first port as the primary.
 */
export function withDefaults(
  settings: readonly BondSetting[],
  { mode, primary, head }: { mode: BondMode; primary: string | undefined; head: string },
): BondSetting[] {
  const all = new Map(settings.map((setting) => [setting.name, setting]));
  const value = (name: string): string | undefined => all.get(name)?.value.toString();
  const add = (name: string, value: string | readonly string[]): void => {
    const row = bondOptionRows.find((candidate) => candidate.name === name);
    if (row !== undefined && !all.has(name) && row.modes?.includes(mode) !== false)
      all.set(name, settingOf(row, value));
  };
  const byArp = (value("arp_interval") ?? "0") !== "0";
  if (byArp) add("arp_ip_target", [head]);
  else add("miimon", defaultMiimon);
  if (primary !== undefined) add("primary", primary);
  return bondOptionRows.flatMap(({ name }) => all.get(name) ?? []);
}

function settingOf(
  { name, networkd, ifenslave, networkManager }: BondOptionRow,
  value: string | readonly string[],
): BondSetting {
  const inNetworkd = networkd === undefined ? undefined : networkdValue(networkd, value);
  return {
    name,
    value,
    ...(networkd === undefined || inNetworkd === undefined
      ? {}
      : { networkd: { key: networkd.key, value: inNetworkd } }),
    ifenslave: ifenslave === true,
    networkManager: networkManager === true,
  };
}

function networkdValue(
  { unit, words }: NonNullable<BondOptionRow["networkd"]>,
  value: string | readonly string[],
): string | undefined {
  if (typeof value !== "string") return value.join(" ");
  return words === undefined ? `${value}${unit ?? ""}` : words[value];
}

function readValue(
  kind: ValueKind,
  given: string | number | readonly string[],
  ports: readonly string[],
): string | readonly string[] | undefined {
  const text = typeof given === "object" ? given.join(",") : String(given);
  switch (kind.kind) {
    case "number": {
      const value = /^\d{1,10}$/.test(text) ? Number(text) : -1;
      return value >= kind.min && value <= kind.max ? String(value) : undefined;
    }
    case "word": {
      return kind.words.includes(text) ? text : /^\d$/.test(text) ? kind.words[Number(text)] : undefined;
    }
    case "ipv4-list": {
      return listOf(text, kind.most, parseIpv4);
    }
    case "mac": {
      return parseMac(text);
    }
    case "port": {
      return ports.includes(text) ? text : undefined;
    }
  }
}

/** The driver separates them by commas. */
function listOf(
  text: string,
  longest: number,
  parse: (one: string) => string | undefined,
): readonly string[] | undefined {
  const parsed = text.split(",").map((one) => parse(one.trim()));
  const list = parsed.filter((one) => one !== undefined);
  return list.length === parsed.length && list.length <= longest ? list : undefined;
}

/** The driver watches ports in one way, and delays are its to round: they are multiples of miimon. */
function faultsBetween(settings: readonly BondSetting[]): ValidationError[] {
  const number = (name: string): number =>
    Number(settings.find((setting) => setting.name === name)?.value ?? 0);
  const [miimon, arpInterval] = [number("miimon"), number("arp_interval")];
  const faults: ValidationError[] = [];
  if (miimon > 0 && arpInterval > 0)
    faults.push({
      path: ["arp_interval"],
      message: "cannot be combined with miimon: a bond uses either ARP or MII link monitoring",
    });
  for (const option of ["updelay", "downdelay", "peer_notif_delay"]) {
    const delay = number(option);
    if (delay > 0 && arpInterval > 0)
      faults.push({ path: [option], message: "requires miimon and cannot be combined with arp_interval" });
    else if (miimon > 0 && delay % miimon !== 0)
      faults.push({ path: [option], message: `must be a multiple of miimon (${miimon})` });
  }
  return faults;
}

function unknownText(option: string): string {
  if (option === "mode") return "must be set on the bond itself, not in its options";
  if (option === "active_slave")
    return "is runtime state and cannot be configured; use `primary` to set the preferred NIC";
  if (option === "ns_ip6_target" || option === "coupled_control")
    return "is not supported: it cannot be set through sysfs or systemd-networkd";
  return "is not an option of the bonding driver";
}

function wantedText(kind: ValueKind): string {
  switch (kind.kind) {
    case "number": {
      return `a number from ${kind.min} to ${kind.max}`;
    }
    case "word": {
      return `one of ${kind.words.join(", ")}`;
    }
    case "ipv4-list": {
      return `a list of up to ${kind.most} IPv4 addresses`;
    }
    case "mac": {
      return "a MAC address";
    }
    case "port": {
      return "a member of the bond";
    }
  }
}

function shown(given: string | number | readonly string[]): string {
  return typeof given === "object" ? given.join(",") : String(given);
}
