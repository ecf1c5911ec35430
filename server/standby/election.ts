import { randomUUID } from "node:crypto";
import type { Entry, EtcdClient } from "./etcd-client.ts";
import { keys } from "./keys.ts";
import { type Leader, Term } from "./term.ts";

type Observation = {
  leader: Leader | undefined;
  leaderRevision: number;
  heartbeatRevision: number;
  /** The ID of the member whose promises the leader accepts in place of heartbeats. It is empty if there is none. */
  partner: string;
  /** When these revisions were first seen, or the last promise was given, on the clock of `performance.now`. */
  sinceMs: number;
};

/** `waitMs` is how long the previous head may still be serving. It is zero unless the term was taken from a live head. `predecessor` is that head's name. */
export type Victory = { term: Term; waitMs: number; predecessor: string | undefined };

const reads = [{ get: { key: keys.leader } }, { get: { key: keys.heartbeat } }];

/**
 * Decides which head is active. A head takes the term by compare-and-swap when the heartbeat has not changed for the
 * takeover time on its own clock, and its last promise is as old. An etcd lease would take twice as long, because a new etcd
 * leader extends all leases.
 */
export class Election {
  readonly #etcd: EtcdClient;
  readonly #self: Pick<Leader, "name" | "takeoverMs">;
  readonly #memberId: string | undefined;
  #seen: Observation | undefined;
  #isClaiming = false;

  constructor(etcd: EtcdClient, self: Pick<Leader, "name" | "takeoverMs">, memberId?: string) {
    this.#etcd = etcd;
    this.#self = self;
    this.#memberId = memberId;
  }

  /**
   * Promises not to take over from a term for its takeover time, unless this head is already trying that. The promise need
   * not be stored, because a new process waits for that time anyway.
   */
  promise(termId: string): boolean {
    if (this.#isClaiming || this.#seen?.leader?.id !== termId) return false;
    this.#seen.sinceMs = performance.now();
    return true;
  }

  /**
   * Reads the heartbeat from one member, so that the waiting time also runs while etcd elects a leader. A stale result
   * is safe, because `claim` compares it. @throws EtcdError
   */
  async observe(signal: AbortSignal): Promise<void> {
    const { results } = await this.#etcd.transact({ run: reads, mayBeStale: true }, signal);
    const latest = Math.max(0, ...results.flat().map(({ revision }) => revision));
    const { leaderRevision = 0, heartbeatRevision = 0 } = this.#seen ?? {};
    // An older result, from a member that is cut off, would restart the waiting time.
    if (latest >= Math.max(leaderRevision, heartbeatRevision)) this.#note(results);
  }

  /** Returns the name of the other head if that holds the term. */
  rival(): string | undefined {
    const name = this.isVacant() ? undefined : this.#seen?.leader?.name;
    return name === this.#self.name ? undefined : name;
  }

  isVacant(): boolean {
    return this.#seen !== undefined && this.#remainingMs(this.#seen) === 0;
  }

  /** Takes the term, unless it has changed or been renewed since it was last observed. @throws EtcdError */
  async claim(signal: AbortSignal): Promise<Victory | undefined> {
    this.#isClaiming = true;
    try {
      return await this.#claim(signal);
    } finally {
      this.#isClaiming = false;
    }
  }

  async #claim(signal: AbortSignal): Promise<Victory | undefined> {
    const seen = this.#seen;
    if (seen === undefined) return undefined;
    const leader: Leader = { id: randomUUID(), ...this.#self };
    const sentAtMs = performance.now();
    const { results } = await this.#etcd.transact(
      {
        when: [
          { key: keys.leader, revision: seen.leaderRevision },
          { key: keys.heartbeat, revision: seen.heartbeatRevision },
        ],
        run: [
          { put: keys.leader, value: JSON.stringify(leader) },
          { put: keys.heartbeat, value: "" },
          { put: keys.commits, value: "0" },
          ...reads,
        ],
        otherwise: reads,
      },
      signal,
    );
    // The claim has also succeeded if a repetition of the request finds this ID.
    const now = this.#note(results.slice(-reads.length));
    if (now.leader?.id !== leader.id) return undefined;
    return {
      term: new Term(this.#etcd, leader, now.leaderRevision, sentAtMs),
      waitMs: this.#remainingMs(seen),
      predecessor: seen.leader?.name,
    };
  }

  #remainingMs({ leader, partner, sinceMs }: Observation): number {
    if (leader === undefined || leader.isReleased === true) return 0;
    // A head that has been replaced without its knowledge cannot see the promises of its successor.
    if (partner !== "" && partner !== this.#memberId && leader.name !== this.#self.name)
      return leader.takeoverMs;
    return Math.max(0, sinceMs + leader.takeoverMs - performance.now());
  }

  #note(results: readonly Entry[][]): Observation {
    const [leader, heartbeat] = results.map(([entry]) => entry);
    const leaderRevision = leader?.revision ?? 0;
    const heartbeatRevision = heartbeat?.revision ?? 0;
    if (this.#seen?.leaderRevision !== leaderRevision || this.#seen.heartbeatRevision !== heartbeatRevision) {
      const parsed = leader && (JSON.parse(leader.value.toString()) as Leader);
      const partner = heartbeat?.value.toString() ?? "";
      this.#seen = { leader: parsed, leaderRevision, heartbeatRevision, partner, sinceMs: performance.now() };
    }
    return this.#seen;
  }
}
