import type { Log } from "../../base/lib/log.ts";
import { byCause, type OpenProblem } from "../../state/problems/open-problem.ts";
import type { ProblemRecord } from "../../state/store/problem-store.ts";

/** `elapsedMs` is monotonic. `wallMs` is only shown. */
export type Time = { elapsedMs: number; wallMs: number };

export const ledgerLimits = {
  /** A problem is sent once it has been present for this long in all, so that a link that comes up late in a boot wakes no one. */
  confirmMs: 5000,
  /** A problem has ended when it has been absent for this long. */
  holdMs: 30_000,
  /** A problem that has returned must be absent for this many times its longest absence, up to `memoryMs`. */
  holdFactor: 4,
  /** A problem that returns within this time is flapping. */
  memoryMs: 3_600_000,
} as const;

/** `worstMs` is the last time at which the problem had the severity of its record. */
type Entry = { record: ProblemRecord; seenMs: number; worstMs: number; presentMs: number; holdMs: number };

/**
 * Decides when problems start and end, and which of those changes have not been sent. It holds one entry for each problem instead of
 * a queue of messages, so its size does not grow while the command fails.
 */
export class ProblemLedger {
  readonly #entries = new Map<string, Entry>();
  readonly #log: Log;
  readonly #onChange: (key: string) => void;
  #updatedMs: number;

  constructor(
    stored: readonly ProblemRecord[],
    elapsedMs: number,
    log: Log,
    onChange: (key: string) => void,
  ) {
    const { confirmMs: presentMs, holdMs } = ledgerLimits;
    for (const record of stored)
      this.#entries.set(record.key, { record, seenMs: elapsedMs, worstMs: elapsedMs, presentMs, holdMs });
    this.#updatedMs = elapsedMs;
    this.#log = log;
    this.#onChange = onChange;
  }

  /** `isUnknown` returns true if the absence of a problem proves nothing, as while its node boots. */
  update(sightings: readonly OpenProblem[], isUnknown: (record: ProblemRecord) => boolean, time: Time): void {
    const current = new Map(sightings.map((each) => [each.key, each]));
    for (const sighting of current.values()) this.#see(sighting, time);
    for (const [key, entry] of this.#entries) {
      if (current.has(key)) continue;
      const absentMs = time.elapsedMs - entry.seenMs;
      if (entry.record.endedAtMs !== undefined) {
        if (absentMs > entry.holdMs + ledgerLimits.memoryMs && !isUnsent(entry)) this.#entries.delete(key);
      } else if (isUnknown(entry.record)) entry.seenMs = time.elapsedMs;
      else if (absentMs >= entry.holdMs) {
        entry.record = { ...entry.record, endedAtMs: Math.round(time.wallMs - absentMs) };
        this.#log.info(logFields(entry.record), "problem ended");
        this.#onChange(key);
      }
    }
    this.#updatedMs = time.elapsedMs;
  }

  /** Returns the problems whose start or end has not been sent. */
  unsent(): ProblemRecord[] {
    return [...this.#entries.values()].filter(isUnsent).map(({ record }) => record);
  }

  /** Records that these results of `unsent` have been sent. The problems may have changed in the meantime. */
  sent(records: readonly ProblemRecord[]): void {
    for (const record of records) {
      const entry = this.#entries.get(record.key);
      if (entry === undefined) continue;
      entry.record = { ...entry.record, sent: stateOf(record) };
      this.#onChange(record.key);
    }
  }

  /** Returns what the next head must know about a problem, or undefined if that is nothing. */
  toStore(key: string): ProblemRecord | undefined {
    const entry = this.#entries.get(key);
    return entry && (isOpen(entry) || isUnsent(entry)) ? entry.record : undefined;
  }

  /** The consequences of a problem are not counted. */
  openCount(): number {
    return byCause([...this.#entries.values()].filter(isOpen).map(({ record }) => record)).length;
  }

  #see(sighting: OpenProblem, { elapsedMs, wallMs }: Time): void {
    const { holdMs, holdFactor, memoryMs } = ledgerLimits;
    const before = this.#entries.get(sighting.key);
    const open = before?.record.endedAtMs === undefined ? before?.record : undefined;
    const isNews = open === undefined || (sighting.severity ?? 0) > (open.severity ?? 0);
    // The end of a problem repeats the text that was sent, and not a later one such as "rebuilding 99%".
    const keepsText = !isNews && open.sent === stateOf(open);
    // If the start of this problem was never sent, the end of an earlier one must not count as its own.
    const sent = before?.record.sent === "ended" ? undefined : before?.record.sent;
    const absentMs = this.#updatedMs - (before?.seenMs ?? this.#updatedMs);
    const { severity = 0 } = sighting;
    const hasImproved = keepsText && severity < (open.severity ?? 0);
    const entry: Entry = {
      record: keepsText ? open : { ...sighting, startedAtMs: open?.startedAtMs ?? wallMs, sent },
      seenMs: elapsedMs,
      worstMs: before && hasImproved ? before.worstMs : elapsedMs,
      presentMs: before === undefined ? 0 : before.presentMs + elapsedMs - this.#updatedMs,
      holdMs: Math.min(memoryMs, Math.max(before?.holdMs ?? holdMs, holdFactor * absentMs)),
    };
    this.#entries.set(sighting.key, entry);
    // After a lasting improvement, the next loss is a new problem and must be sent.
    if (elapsedMs - entry.worstMs >= memoryMs) {
      entry.record = { ...entry.record, severity, sent: severity };
      this.#onChange(sighting.key);
    }
    if (isNews) this.#log.warn(logFields(entry.record), open ? "problem got worse" : "problem started");
    if (isNews || (before && isConfirmed(before)) !== isConfirmed(entry)) this.#onChange(sighting.key);
  }
}

function stateOf({ endedAtMs, severity = 0 }: ProblemRecord): NonNullable<ProblemRecord["sent"]> {
  return endedAtMs === undefined ? severity : "ended";
}

function isConfirmed({ presentMs }: Entry): boolean {
  return presentMs >= ledgerLimits.confirmMs;
}

function isOpen(entry: Entry): boolean {
  return isConfirmed(entry) && entry.record.endedAtMs === undefined;
}

function isUnsent(entry: Entry): boolean {
  return isConfirmed(entry) && entry.record.sent !== stateOf(entry.record);
}

function logFields({ node, text }: ProblemRecord): Record<string, string> {
  return { ...(node !== undefined && { node }), problem: text };
}
