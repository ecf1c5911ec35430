import { clipped } from "../../base/lib/limits.ts";
import {
  type BmcEvent,
  type BmcInventory,
  type BmcSeverity,
  recentEventMs,
} from "../../state/model/responses/bmc.ts";
import type { Bmc } from "../../state/model/settings/bmc.ts";
import { quoted } from "./failures.ts";

/** An entry of a hardware log, from Redfish or IPMI. */
export type LogEntry = {
  /** `unrated` means that neither the BMC nor the text gives the severity. */
  severity: BmcSeverity | "ok" | "unrated";
  message: string;
  atMs: number | undefined;
  /** Identifies the sensor and its state. An assertion and its deassertion have the same. */
  condition: string;
  isDeassertion: boolean;
};

const maxEvents = 100;

/** Until its clock is set, a BMC counts from 1970 or 2000. An earlier time than this says nothing about the age of an entry. */
const earliestMs = Date.UTC(2001, 0);

/** An entry can be this much ahead of the BMC's clock, because some BMCs mix time zones. */
const aheadMs = 24 * 3_600_000;

/** These patterns follow the names of the sensor states in IPMI 2.0, tables 42-2 and 42-3. The first match applies. */
const severities: readonly (readonly [RegExp, BmcSeverity | "ok"])[] = [
  [/deasserted|not exceeded|\bno (?:error|fault|failure)|from more severe|fully redundant/i, "ok"],
  // A reading that leaves the range beyond a threshold is recovering.
  [/\blower [\w-]+ (?:- )?going high|\bupper [\w-]+ (?:- )?going low/i, "ok"],
  [/non-?critical|\bcorrectable|predictive|degraded|throttled|limit exceeded|log full/i, "warning"],
  [/redundancy lost|non-redundant|\bAC (?:lost|out-of-range)|intrusion|logging disabled/i, "warning"],
  [/critical|recoverable|uncorrectable|fatal|\bfail(?!safe)|\bfault|error|mismatch|corrupt/i, "critical"],
  [
    /\b[IPS]ERR\b|CATERR|therm(?:al)? ?trip|channel check|\bhang\b|parity(?! check)|bus timeout|\bno (?:usable )?system memory/i,
    "critical",
  ],
  [/(?:memory|processor|CPU|DIMM).*\bdisabled|battery.*\blow\b/i, "warning"],
  [/PROCHOT|performance lags|rebuild aborted|incompatibility|unsupported hardware|240VA/i, "warning"],
];

/** Judges an event or a sensor's state for which the BMC gives no severity. Returns undefined if the text names no known state. */
export function severityOfText(text: string): BmcSeverity | "ok" | undefined {
  return severities.find(([pattern]) => pattern.test(text))?.[1];
}

/**
 * Converts the time of an entry to the head's clock. The clock of a new BMC is often wrong, so the age of an entry is measured by that
 * clock. Either argument may be NaN. Returns undefined if the age is unknown.
 */
export function headTime(createdMs: number, bmcNowMs: number): number | undefined {
  const nowMs = Date.now();
  const hasLostItsTime = bmcNowMs < earliestMs && createdMs >= earliestMs;
  const ageMs = (Number.isNaN(bmcNowMs) || hasLostItsTime ? nowMs : bmcNowMs) - createdMs;
  return ageMs > -aheadMs && nowMs - ageMs >= earliestMs ? nowMs - Math.max(0, ageMs) : undefined;
}

/** Returns the latest problems in the entries of a machine's logs. Entries with the same time must be in the order of their log. */
export function problemsIn(
  entries: readonly LogEntry[],
  bmc: Bmc,
  omit: (reason: string) => void,
): Pick<BmcInventory, "log" | "unratedEvents"> {
  const newestFirst = entries.toSorted((one, other) => (one.atMs ?? 0) - (other.atMs ?? 0)).toReversed();
  const ended = new Set<string>();
  const problems: BmcEvent[] = [];
  for (const { severity, message, atMs, condition, isDeassertion } of newestFirst) {
    if (isDeassertion) ended.add(condition);
    else if (severity === "warning" || severity === "critical")
      problems.push({
        severity,
        message,
        ...(atMs !== undefined && { atMs }),
        ...(ended.has(condition) && { ended: true }),
      });
  }
  // Repeats are dropped first, so that a flood of one message hides no other.
  const different = new Set(
    Array.from(Map.groupBy(problems, ({ message }) => message).values(), ([first]) => first),
  );
  const kept = new Set([...new Set([...different, ...problems])].slice(0, maxEvents));
  const mayBeRecent = ({ atMs }: { atMs?: number | undefined } = {}): boolean =>
    atMs === undefined || Date.now() - atMs < recentEventMs;
  if ([...different].slice(maxEvents).some(mayBeRecent))
    omit(`the log has more than ${maxEvents} different errors`);
  const unrated = entries.filter(
    (each) => each.severity === "unrated" && !each.isDeassertion && mayBeRecent(each),
  );
  return {
    log: problems
      .filter((event) => kept.has(event))
      .map((event) => ({ ...event, message: quoted(clipped(event.message), bmc) })),
    ...(unrated.length > 0 && { unratedEvents: unrated.length }),
  };
}
