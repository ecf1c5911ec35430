import type { ValidationError } from "../../../base/lib/errors.ts";
import { parseIpv4 } from "../../../base/lib/ipv4.ts";
import { parseMac } from "../../../base/lib/mac.ts";
import { type BondOptionRow, bondOptionRows, type ValueKind } from "./bond-option-table.ts";
import type { Bond, BondMode } from "./settings.ts";

/** The default bonding mode. It works without any configuration on the switches. */
export const defaultBondMode: BondMode = "active-backup";

/** The default link monitoring interval in milliseconds. It is needed because the driver by default never detects a failed link. */
export const defaultMiimon = "100";

/** An effective option of a bond, with the driver's name and value. The value is a list if the option takes several. */
export type BondSetting = {
  name: string;
  value: string | readonly string[];
  /** The key and value in systemd.netdev(5). Absent if networkd does not support the option or this value. */
  networkd?: { key: string; value: string };
  ifenslave: boolean;
  networkManager: boolean;
};

/** Parses a bond's options. Returns the valid ones, and errors for the others. `ports` lists all members of the bond, in order. */
export function readBondOptions(
  bond: Pick<Bond, "mode" | "options">,
  ports: readonly string[],
): { settings: BondSetting[]; errors: ValidationError[] } {
  const { mode = defaultBondMode, options = {} } = bond;
  const errors: ValidationError[] = Object.keys(options)
    .filter((option) => !bondOptionRows.some(({ name }) => name === option))
    .map((option) => ({ path: [option], message: unknownText(option) }));
  const settings: BondSetting[] = [];
  for (const row of bondOptionRows) {
    const given = options[row.name];
    if (given === undefined) continue;
    const value = readValue(row.value, given, ports);
    if (value === undefined)
      errors.push({ path: [row.name], message: `expected ${wantedText(row.value)}, found ${shown(given)}` });
    else if (row.modes?.includes(mode) === false)
      errors.push({
        path: [row.name],
        message: `is not supported in mode ${mode}, only in ${row.modes.join(", ")}`,
      });
    else settings.push(settingOf(row, value));
  }
  errors.push(...errorsBetween(settings));
  return { settings, errors };
}

/** Returns all validation errors in a bond's options. */
export function bondOptionErrors(
  bond: Pick<Bond, "mode" | "options">,
  ports: readonly string[],
): ValidationError[] {
  return readBondOptions(bond, ports).errors;
}

/** Returns the value of an option, with the items of a list separated by commas. */
export function bondOption(settings: readonly BondSetting[], name: string): string | undefined {
  return settings.find((setting) => setting.name === name)?.value.toString();
}

/** Adds those of `defaults` that are not set, and that the mode supports. */
export function withDefaults(
  settings: readonly BondSetting[],
  mode: BondMode,
  defaults: Readonly<Record<string, BondSetting["value"] | undefined>>,
): BondSetting[] {
  return bondOptionRows.flatMap((row) => {
    const value = row.modes?.includes(mode) === false ? undefined : defaults[row.name];
    return (
      settings.find(({ name }) => name === row.name) ?? (value === undefined ? [] : settingOf(row, value))
    );
  });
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

/** Parses a comma-separated list, which is the driver's notation. */
function listOf(
  text: string,
  longest: number,
  parse: (one: string) => string | undefined,
): readonly string[] | undefined {
  const parsed = text.split(",").map((one) => parse(one.trim()));
  const list = parsed.filter((one) => one !== undefined);
  return list.length === parsed.length && list.length <= longest ? list : undefined;
}

/** Checks for conflicting options: ARP together with MII monitoring, and delays that the driver would round to a multiple of miimon. */
function errorsBetween(settings: readonly BondSetting[]): ValidationError[] {
  const given = (name: string): string | undefined => bondOption(settings, name);
  const number = (name: string): number => Number(given(name) ?? 0);
  const arpInterval = number("arp_interval");
  const miimon = Number(given("miimon") ?? (arpInterval > 0 ? 0 : defaultMiimon));
  const miimonText = given("miimon") ?? `${defaultMiimon} by default`;
  const errors: ValidationError[] = [];
  if (miimon > 0 && arpInterval > 0)
    errors.push({
      path: ["arp_interval"],
      message: "cannot be combined with miimon: a bond uses either ARP or MII link monitoring",
    });
  for (const option of ["updelay", "downdelay", "peer_notif_delay"]) {
    const delay = number(option);
    if (delay > 0 && arpInterval > 0)
      errors.push({ path: [option], message: "requires miimon and cannot be combined with arp_interval" });
    else if (delay > 0 && miimon === 0) errors.push({ path: [option], message: "requires a miimon above 0" });
    else if (miimon > 0 && delay % miimon !== 0)
      errors.push({ path: [option], message: `must be a multiple of miimon (${miimonText})` });
  }
  return errors;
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
