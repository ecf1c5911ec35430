import { textAt, valueAt } from "./replies.ts";
import { pathOf, type Resources } from "./resources.ts";

export type Part = { name: string; resource: unknown };

/** These properties have a part, a list of parts, or a link to a collection of parts. */
const partKeys = {
  embedded: ["MemorySummary", "ProcessorSummary"],
  linked: ["Thermal", "Power", "ThermalSubsystem", "PowerSubsystem"],
  listed: ["Memory", "Processors", "Storage", "Drives", "Fans", "PowerSupplies", "Temperatures", "Voltages"],
} as const;

/** Two levels reach the drives of a system's storage and the fans of a chassis. */
const maxDepth = 2;

/**
 * Returns the installed parts whose health a resource does not report itself. `Health` is about the resource alone, and only
 * `HealthRollup` includes its parts. OpenBMC has no rollup, and its system is always `OK`.
 */
export async function uncoveredParts(
  owner: unknown,
  resources: Resources,
  depth: number = maxDepth,
): Promise<Part[]> {
  const rollup = textAt(owner, "Status", "HealthRollup") ?? textAt(owner, "Status", "HealthRollUp");
  if (depth === 0 || rollup !== undefined) return [];
  const parts: Part[] = [];
  for (const key of Object.values(partKeys).flat()) {
    for (const resource of await resources.optional(() => partsAt(owner, key, resources))) {
      if (textAt(resource, "Status", "State") === "Absent") continue;
      const label = textAt(resource, "Id") ?? textAt(resource, "Name") ?? key;
      parts.push({ name: label === key ? key : `${key} ${label}`, resource });
      parts.push(...(await uncoveredParts(resource, resources, depth - 1)));
    }
  }
  return parts;
}

async function partsAt(owner: unknown, key: string, resources: Resources): Promise<unknown[]> {
  const value = valueAt(owner, key);
  if (Array.isArray(value)) {
    // An item whose path has a fragment is embedded in its owner, and cannot be requested.
    const { links = [], items = [] } = Object.groupBy(value as unknown[], (item) =>
      /^[^#]+$/.test(pathOf(item)) ? "links" : "items",
    );
    return [...items, ...(await resources.resolve(links, "Status"))];
  }
  if (pathOf(value) === "") return valueAt(value, "Status") === undefined ? [] : [value];
  if (partKeys.linked.some((each) => each === key)) return [await resources.follow(value)];
  return await resources.resolve(await resources.members(owner, key), "Status");
}
