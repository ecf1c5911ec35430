import type { Steps } from "../../base/lib/steps.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { BmcInventory } from "../../state/model/responses/bmc.ts";
import { recentEvents } from "../bmc/events.ts";
import { commonest } from "./compare.ts";
import type { Results } from "./results.ts";

export type BmcReading = { node: ClusterNode; inventory: BmcInventory };

const checks = { firmware: "firmware", settings: "BIOS settings", log: "event log" } as const;

/** The names of the values that differ between correct machines. */
const ignored = {
  // These images are not in use.
  firmware: /backup|redundant|golden|recovery|staging|pending/i,
  // A serial port or a speed is not unique, but a serial number or an address is.
  settings:
    /serial_?(?:num|no)|service_?tag|asset_?tag|[ug]uid|(?:server|host|initiator)_?name|iqn|wwn|mac_?addr|ip(?:v[46])?_?addr|(?:system|rtc)_?(?:time|date)$|hash$|salt$/i,
};

/** Events that a machine logs while it is unpacked, mounted and cabled. */
const handling =
  /intrusion|chassis.* open|\bAC\b|(?:input|power|redundancy).*\blost|input.*loss|link.*(?:down|fail)/i;

/** No cable affects the links and the redundancy of these parts. The event of a NIC may name its PCIe slot. */
const innerParts =
  /^(?!.*\b(?:network|NIC|ethernet|infiniband)\b).*\b(?:PCIe?|[UQ]PI|xGMI|NVLink|CPU\d*|processor|memory|DIMM|fans?)\b/i;

/** Reports the parts that a BMC could not provide, and the recent errors in its log. */
export function checkBmc(
  { node, inventory: { errors, log = [] } }: BmcReading,
  results: Results,
  nowMs: number,
): void {
  const names = { ...checks, firmware: "firmware (other components)" };
  for (const part of ["firmware", "settings", "log"] as const)
    if (errors[part] !== undefined) results.skips(node, names[part], errors[part]);
  const defects = log.filter(({ message }) => innerParts.test(message) || !handling.test(message));
  if (defects.some(({ atMs }) => atMs === undefined))
    results.skips(node, checks.log, "it has errors without a valid time; see provision bmc log");
  for (const { age, severity, message } of recentEvents(defects, nowMs))
    results.differs(node, {
      check: checks.log,
      item: severity,
      found: `${message} (${age} ago)`,
      expected: "no error",
    });
}

/** Compares what the BMCs of one kind of machine report. A name that a machine lacks is not compared, because names change with versions. */
export function* compareBmcData(readings: readonly BmcReading[], results: Results): Steps<void> {
  for (const part of ["firmware", "settings"] as const) {
    const check = checks[part];
    const [first, second] = readings.filter(({ inventory }) => inventory[part] !== undefined);
    if (first !== undefined && second === undefined)
      results.skips(first.node, check, "no peer reports it by Redfish");
    const byName = new Map<string, { node: ClusterNode; value: string }[]>();
    for (const { node, inventory } of readings) {
      // Several components, such as the disks, can have the same name.
      for (const [name, same] of Map.groupBy(inventory[part] ?? [], (each) => each.name)) {
        const values = byName.get(name) ?? [];
        byName.set(name, values);
        values.push({ node, value: [...new Set(same.map(({ value }) => value))].sort().join(", ") });
      }
      yield;
    }
    for (const [item, values] of byName) {
      if (ignored[part].test(item)) continue;
      const usual = commonest(values.map(({ value }) => value));
      // A setting is unique by nature if no two machines share a value. Two machines are too few to tell.
      if (part === "settings" && usual.count === 1 && values.length > 2) continue;
      for (const { node, value } of values)
        if (value !== usual.value)
          results.differs(node, { check, item, found: value, expected: usual.value });
      yield;
    }
  }
}
