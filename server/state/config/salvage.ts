import { ipv4FromNumber, ipv4ToNumber, parseSubnet } from "../../base/lib/ipv4.ts";
import { parseConfigYaml } from "./syntax.ts";
import { nearestName } from "../model/nearest-name.ts";
import { checkConfig } from "./check.ts";
import type { Config } from "./config.ts";
import { migrateConfig } from "./migrations.ts";

/** Keys that select the cluster. With a default in place of one, a command could change another cluster. */
const vitalKeys = ["version", "stateDirectory", "socket"];

/** Stands in for an invalid subnet (RFC 5737). No real address is in it, so no node can get a new address. */
const placeholderSubnet = "192.0.2.0/30";

/** Returns the valid part of a configuration that has errors, or undefined if that part does not identify the cluster. */
export function salvageConfig(text: string): Omit<Config, "file"> | undefined {
  const given = readableKeys(text);
  if (given === undefined || !["interface", "address", "subnet"].some((key) => given.has(key)))
    return undefined;
  // It can only conflict with `stateDirectory`, and no inventory change depends on it.
  given.delete("sharedDirectory");
  // Replacing one key can expose a conflict with another.
  for (let round = 0; round < 5; round += 1) {
    const checked = checkConfig(migrateConfig(Object.fromEntries(given)).value, { needsPool: false });
    if ("value" in checked) return checked.value;
    const keys = new Set(checked.issues.map(({ path }) => path[0] ?? ""));
    if ([...keys].some((key) => nearestName(key, vitalKeys) !== undefined)) return undefined;
    for (const key of keys) given.delete(key);
    if (keys.has("interface")) given.set("interface", "lo");
    if (keys.has("subnet")) given.set("subnet", placeholderSubnet);
    const subnet = parseSubnet(String(given.get("subnet")));
    if (keys.has("address") && subnet !== undefined)
      given.set("address", ipv4FromNumber(ipv4ToNumber(subnet.base) + 1));
  }
  return undefined;
}

/** Returns the top-level keys. After a syntax error, each key is parsed on its own and the unreadable ones are left out. */
function readableKeys(text: string): Map<string, unknown> | undefined {
  const whole = parseConfigYaml(text, "");
  const blocks = whole.errors.length === 0 ? [text] : text.split(/^(?=[A-Za-z])/m);
  const given = new Map<string, unknown>();
  for (const block of blocks) {
    const { value } = parseConfigYaml(block, "");
    const entries = typeof value === "object" && value !== null ? Object.entries(value) : [];
    const keys = new Set(entries.map(([key]) => key));
    const uncommented = block.replaceAll(/#.*/g, "");
    for (const key of vitalKeys) {
      const isMisplaced = !keys.has(key) && new RegExp(`(?<![\\w/])${key}\\b(?!/)`).test(uncommented);
      if (isMisplaced || (keys.has(key) && given.has(key))) return undefined;
    }
    for (const [key, item] of entries) given.set(key, item);
  }
  return given;
}
