import type { ClusterNode } from "../../state/model/node.ts";
import { type BmcEvent, type BmcInventory, bmcParts } from "../../state/model/responses/bmc.ts";
import { recentEvents } from "../../nodes/bmc/events.ts";
import { type OtherOwner, otherOwnerText } from "../../nodes/power/bmc-owner.ts";
import type { Results } from "./results.ts";

const checks = {
  health: "health",
  log: "event log",
  settings: "BIOS settings",
  firmware: "firmware (other components)",
} as const;

const maxEvents = 10;

const lostInput = /\bAC\b|(?:input|power).*\blost|input.*loss/i;

/** A machine logs these events while it is unpacked, mounted, cabled and prepared. */
const handling = [
  /intrusion|chassis.* open|link.*(?:down|fail)|redundancy.*\blost|power.on reset/i,
  lostInput,
  // The failure of a supply has an entry of its own.
  /(?:power|\bPSU?(?![a-z])).*(?:no[nt].redundant|redundancy degraded)/i,
  // The nodes boot from the network, and their disks may have been erased.
  /\beras(?:e|ed|ing)\b(?!.*(?:fail|error))|no bootable|boot from .* not possible/i,
];

/** No cable affects the links and the redundancy of these parts. The event of a NIC may name its PCIe slot. */
const innerParts =
  /^(?!.*\b(?:network|NIC|ethernet|infiniband)\b).*\b(?:PCIe?|[UQ]PI|xGMI|NVLink|CPU\d*|processor|memory|DIMM|fans?)\b/i;

const powerSupply = /power suppl|\bPSU?(?![a-z])/i;
const supplyNumber = /(?:power supply|\bPSU?)[ _#]*(0x[\da-f]+|\d+)/i;

/** A supply that loses its input also logs a failure within this time. */
const companionMs = 60_000;

/** Reports the present health of a machine, the recent errors in its logs, and the parts that its BMC could not provide. */
export function checkBmc(node: ClusterNode, inventory: BmcInventory, results: Results, nowMs: number): void {
  const { errors, health, log = [], unratedEvents } = inventory;
  for (const part of bmcParts)
    if (errors[part] !== undefined) results.skips(node, checks[part], errors[part]);
  if (health !== undefined && health.state !== "ok")
    results.differs(node, {
      check: checks.health,
      found: `${health.state}: ${health.problems.join("; ")}`,
      expected: "ok",
    });
  const skip = (what: string): void =>
    results.skips(node, checks.log, `it has ${what}; see provision bmc log`);
  const defects = log.filter((event) => isDefect(event, log));
  const recent = recentEvents(defects, nowMs);
  if (defects.some(({ atMs }) => atMs === undefined)) skip("errors without a valid time");
  if (recent.length > maxEvents) skip(`more than ${maxEvents} different errors`);
  if (unratedEvents !== undefined)
    results.skips(
      node,
      checks.log,
      "it has entries without a severity that only the vendor's tools can judge",
    );
  for (const { age, severity, message } of recent.slice(0, maxEvents))
    results.differs(node, {
      check: checks.log,
      item: severity,
      found: `${message} (${age} ago)`,
      expected: "no error",
    });
}

/** Reports a BMC that controls another node's machine. A serial number leaves that open. */
export function checkBmcOwner(node: ClusterNode, owner: OtherOwner, results: Results): void {
  const check = "BMC address";
  if (owner.evidence === "serial number") results.skips(node, check, otherOwnerText(owner));
  else results.differs(node, { check, found: `the BMC of ${owner.name}`, expected: "its own BMC" });
}

function isDefect({ message, atMs = NaN, ended }: BmcEvent, log: readonly BmcEvent[]): boolean {
  if (innerParts.test(message)) return true;
  if (handling.some((pattern) => pattern.test(message))) return false;
  if (!powerSupply.test(message)) return true;
  const numberOf = (text: string): string | undefined => supplyNumber.exec(text)?.[1];
  const isCause = (other: BmcEvent): boolean =>
    lostInput.test(other.message) &&
    powerSupply.test(other.message) &&
    numberOf(other.message) === numberOf(message) &&
    Math.abs((other.atMs ?? NaN) - atMs) <= companionMs;
  return ended !== true && !log.some(isCause);
}
