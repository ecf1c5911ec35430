import type { Plan } from "./plan.ts";
import { compareVersions, type LoadTable, type Version } from "./table.ts";

type Suspicion = {
  version: Version;
  /** Duration of the suspicion, not counting the time in which this member itself was stalled. */
  awakeMs: number;
  /** Other members that suspect it too. */
  confirmedBy: Set<number>;
};

export type Suspect = { id: number; version: Version; isNew: boolean };

/** Number of confirmations at which the timeout reaches its minimum. */
const enoughConfirmations = 3;

/** If more than this many periods pass between two rounds, this member counts as having been stalled. */
const lateAfterPeriods = 1.5;

/** How long a death is announced to other members. */
const announceForMs = 10_000;

/**
 * When only heads detect failures, a death notice may reach few members or none, so a member silent for this long
 * counts as dead. Among 1,000 members, loads are seldom 10 s old.
 */
const silentForMs = 60_000;

/**
 * Detects dead members, following SWIM and Lifeguard (Dadgar, Phillips, Currey 2018). A silent member is suspected
 * and probed directly and through others; the fewer members confirm the suspicion, the longer it has to respond. A
 * member that was itself stalled, as on a node at 100 % CPU, extends its timeouts. There are no counters to raise:
 * any entry newer than the suspected one proves that the member is alive.
 */
export class Suspicions {
  readonly #table: LoadTable;
  readonly #suspected = new Map<number, Suspicion>();
  readonly #dead = new Map<number, { version: Version; untilMs: number }>();
  #lastRoundMs: number | undefined;
  /** The part of the entries' ages that may be due to this member's own stall. */
  #asleepMs = 0;

  constructor(table: LoadTable) {
    this.#table = table;
  }

  /** Updates the suspicions and returns the members to probe now. Call it once per period. */
  round(nowMs: number, plan: Plan, members: number): readonly Suspect[] {
    const awakeMs = this.#awake(nowMs, plan);
    for (const [id, { untilMs }] of this.#dead) if (nowMs > untilMs) this.#dead.delete(id);
    if (!plan.watches) {
      this.#giveUpSilent(nowMs);
      return [];
    }
    const suspects = this.#suspects(nowMs, plan);
    // Drop the suspicions of members that are alive again or have announced their departure.
    for (const id of this.#suspected.keys()) if (!suspects.has(id)) this.#suspected.delete(id);
    const asked: Suspect[] = [];
    for (const id of suspects) {
      const suspicion = this.#suspected.get(id);
      const version = this.#table.version(id);
      if (version === undefined) continue;
      // A newer entry arrived but was already stale: restart the suspicion.
      if (suspicion === undefined || compareVersions(version, suspicion.version) > 0) {
        asked.push(this.#suspect(id, version));
        continue;
      }
      suspicion.awakeMs += awakeMs;
      if (suspicion.awakeMs >= patienceMs(plan, suspicion.confirmedBy.size, members - 2))
        this.#convict(id, suspicion.version, nowMs);
      else asked.push({ id, version: suspicion.version, isNew: false });
    }
    return asked;
  }

  /** Handles a verdict from another member. */
  hear(
    kind: "suspect" | "dead",
    { id, version, from }: { id: number; version: Version; from: number },
    nowMs: number,
    plan: Plan,
  ): void {
    const known = this.#table.get(id, nowMs);
    if (known === undefined || compareVersions(known, version) > 0) return;
    this.#suspected.get(id)?.confirmedBy.add(from);
    // A recent entry of the member outweighs a report of its death.
    if (kind === "dead" && (!plan.watches || known.ageMs > plan.suspectAfterMs / 2))
      this.#convict(id, version, nowMs);
  }

  /** Returns the verdicts to send: current suspicions and recent deaths. */
  verdicts(limit: number): { kind: "suspect" | "dead"; id: number; version: Version }[] {
    const dead = [...this.#dead].map(([id, { version }]) => ({ kind: "dead" as const, id, version }));
    const suspected = [...this.#suspected].map(([id, { version }]) => ({
      kind: "suspect" as const,
      id,
      version,
    }));
    // A Map keeps insertion order, so the last items are the newest.
    return [...suspected.slice(-limit), ...dead.slice(-limit)].slice(0, limit);
  }

  /** Returns how much of the time since the last round this member was not stalled. */
  #awake(nowMs: number, { periodMs, suspectAfterMs }: Plan): number {
    const elapsedMs = nowMs - (this.#lastRoundMs ?? nowMs);
    this.#lastRoundMs = nowMs;
    const awakeMs = Math.min(elapsedMs, periodMs * lateAfterPeriods);
    // Entries aged while this process was stalled; refreshing them takes as long again.
    this.#asleepMs = Math.min(this.#asleepMs + elapsedMs - awakeMs, suspectAfterMs);
    if (elapsedMs === awakeMs) this.#asleepMs = Math.max(0, this.#asleepMs - elapsedMs / 2);
    return awakeMs;
  }

  #suspects(nowMs: number, { suspectAfterMs }: Plan): Set<number> {
    const old = this.#table.bornBefore(nowMs - suspectAfterMs, ["suspect"]);
    const older = this.#table.bornBefore(nowMs - suspectAfterMs - this.#asleepMs, ["alive"]);
    return new Set([...old, ...older]);
  }

  /** Marks long-silent members as dead. This is not announced, because every member applies the same timeout itself. */
  #giveUpSilent(nowMs: number): void {
    if (this.#asleepMs > 0) return;
    for (const id of this.#table.bornBefore(nowMs - silentForMs, ["alive", "suspect"])) {
      const version = this.#table.version(id);
      if (version !== undefined) this.#table.mark(id, version, "dead");
    }
  }

  #suspect(id: number, version: Version): Suspect {
    this.#suspected.set(id, { version, awakeMs: 0, confirmedBy: new Set() });
    this.#table.mark(id, version, "suspect");
    return { id, version, isNew: true };
  }

  #convict(id: number, version: Version, nowMs: number): void {
    this.#suspected.delete(id);
    if (!this.#table.mark(id, version, "dead")) return;
    this.#dead.set(id, { version, untilMs: nowMs + announceForMs });
  }
}

/** Returns a suspect's timeout, which shrinks with each confirmation. `others` is the number of members that could confirm. */
function patienceMs({ deadAfterMs: { least, most } }: Plan, confirmed: number, others: number): number {
  const enough = Math.max(1, Math.min(enoughConfirmations, others));
  const share = Math.min(1, Math.log(confirmed + 1) / Math.log(enough + 1));
  return most - (most - least) * share;
}
