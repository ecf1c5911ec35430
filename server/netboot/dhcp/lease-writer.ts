import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { type Log } from "../../base/lib/log.ts";
import type { Lease } from "../../state/model/node.ts";
import type { LeaseTable } from "./leases.ts";

/** Persistent storage for leases. */
export type LeaseStore = {
  loadLeases: () => Promise<readonly Lease[]>;
  /**
   * Saves leases atomically, and resolves when they are on disk. Calls never overlap. `all` is a live view of the whole
   * table.
   */
  saveLeases: (leases: readonly Lease[], all: Iterable<Lease>) => Promise<void>;
};

/** Requests beyond this backlog are dropped. The client retransmits, so a late ACK would be useless. */
const maxWaiting = 4096;

const correctedPerCommit = 500;

/** `done` receives whether the leases were saved. It must not throw. */
type Waiting = { leases: readonly Lease[]; done: (saved: boolean) => void };

/**
 * Persists leases. A lease enters the table immediately, so that the next request sees its address as taken, and is
 * rolled back if the save fails. Leases that arrive in one event-loop iteration, or during a commit, are saved together
 * in one call to the store.
 */
export class LeaseWriter {
  readonly #table: LeaseTable;
  readonly #store: LeaseStore;
  readonly #log: Log;
  /** The lease that is on disk, for each address that has a newer lease in the table. */
  readonly #durable = new Map<Ipv4, Lease | undefined>();
  #waiting: Waiting[] = [];
  #running: Promise<void> | undefined;

  constructor(table: LeaseTable, store: LeaseStore, log: Log) {
    this.#table = table;
    this.#store = store;
    this.#log = log;
  }

  /** Returns true if the commit backlog is full, so that new requests must be dropped. */
  get isFull(): boolean {
    return this.#waiting.length >= maxWaiting;
  }

  /** Returns true if the disk is falling behind, so that the next commit is already large. */
  get isBehind(): boolean {
    return this.#waiting.length >= maxWaiting / 4;
  }

  /** Saves leases, and calls `done` with true when they are on disk, or with false if the save failed. Never throws. */
  save(leases: readonly Lease[], done: (saved: boolean) => void): void {
    for (const lease of leases) {
      const earlier = this.#table.get(lease.ip);
      if (!this.#durable.has(lease.ip)) this.#durable.set(lease.ip, earlier);
      this.#table.set(lease);
    }
    this.#waiting.push({ leases, done });
    this.#running ??= this.#commitAll();
  }

  /** Replaces leases whose times have changed. They stay in the table even if they cannot be saved. */
  correct(leases: readonly Lease[]): void {
    // The table treats the lease that is set last as the machine's current one.
    const sorted = leases.toSorted((one, other) => one.expiresAtMs - other.expiresAtMs);
    for (const lease of sorted) this.#table.set(lease);
    this.#saveCorrected(sorted.map(({ ip }) => ip));
  }

  /** Saves in parts, so that the requests of clients do not wait for the whole table. */
  #saveCorrected(ips: readonly Ipv4[]): void {
    if (ips.length === 0) return;
    const leases = ips.slice(0, correctedPerCommit).flatMap((ip) => this.#table.get(ip) ?? []);
    for (const lease of leases) if (!this.#durable.has(lease.ip)) this.#durable.set(lease.ip, lease);
    this.#waiting.push({
      leases,
      done: (saved) => saved && this.#saveCorrected(ips.slice(correctedPerCommit)),
    });
    this.#running ??= this.#commitAll();
  }

  /** Resolves when no commit is pending. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #commitAll(): Promise<void> {
    // Let the packets that are already in the socket's buffer join this commit.
    await new Promise((resolve) => setImmediate(resolve));
    while (this.#waiting.length > 0) {
      const batch = this.#waiting;
      this.#waiting = [];
      const saved = await this.#commit(batch);
      for (const entry of batch) entry.done(saved);
    }
    this.#running = undefined;
  }

  async #commit(batch: readonly Waiting[]): Promise<boolean> {
    // Only the latest lease of each address is saved, in order of arrival.
    const latest = new Map<Ipv4, Lease>();
    for (const { leases } of batch) for (const lease of leases) latest.set(lease.ip, lease);
    try {
      await this.#store.saveLeases([...latest.values()], this.#table);
    } catch (error) {
      this.#log.error(
        { err: error, leases: latest.size },
        "cannot save DHCP leases; the requests were not acknowledged",
      );
      for (const lease of latest.values()) this.#takeBack(lease);
      return false;
    }
    for (const lease of latest.values()) {
      if (this.#table.get(lease.ip) === lease) this.#durable.delete(lease.ip);
      else this.#durable.set(lease.ip, lease);
    }
    return true;
  }

  /** Rolls back a lease that was not saved, unless the address has a newer lease that is waiting for its own commit. */
  #takeBack(lease: Lease): void {
    if (this.#table.get(lease.ip) !== lease) return;
    this.#table.restore(lease.ip, this.#durable.get(lease.ip));
    this.#durable.delete(lease.ip);
  }
}
