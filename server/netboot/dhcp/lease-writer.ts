import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { type Log } from "../../base/lib/log.ts";
import type { Lease } from "../../state/model/node.ts";
import type { LeaseTable } from "./leases.ts";

/** Persistent storage for leases. */
export type LeaseStore = {
  loadLeases: () => Promise<readonly Lease[]>;
  /**
   * Saves `leases` atomically, and resolves when they are on disk. This function is never called again before the
   * previous call has finished. `all` iterates over the whole current lease table.
   */
  saveLeases: (leases: readonly Lease[], all: Iterable<Lease>) => Promise<void>;
};

/**
 * The maximum number of requests that may wait for their leases to be saved. Further requests are dropped, because the
 * client would retransmit before its ACK could be sent.
 */
const maxWaiting = 4096;

const correctedPerCommit = 500;

/**
 * Leases that are waiting to be saved. `done` is called with true after a successful save, and with false otherwise.
 * `done` must not throw.
 */
type Waiting = { leases: readonly Lease[]; done: (saved: boolean) => void };

/**
 * Saves leases to the store. A lease is added to the in-memory table immediately, so that the next request sees the
 * address as taken. The lease is rolled back if the save fails. Leases that arrive in the same event-loop iteration, or
 * while a commit is running, are saved together in one call to the store.
 */
export class LeaseWriter {
  readonly #table: LeaseTable;
  readonly #store: LeaseStore;
  readonly #log: Log;
  /**
   * For each address with an unsaved change, the lease that is still on disk. That lease is restored if the save fails.
   */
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

  /** Returns true if the disk is not keeping up: the backlog has reached a quarter of its limit. */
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

  /**
   * Stores leases whose times were corrected after a clock change. Unlike with `save`, the leases are not rolled back
   * if the write to disk fails.
   */
  correct(leases: readonly Lease[]): void {
    // Sort by expiry time, because the table treats the lease that is added last as the machine's current one.
    const sorted = leases.toSorted((one, other) => one.expiresAtMs - other.expiresAtMs);
    for (const lease of sorted) this.#table.set(lease);
    this.#saveCorrected(sorted.map(({ ip }) => ip));
  }

  /**
   * Saves corrected leases in small batches, so that client requests need not wait until the whole table is written.
   */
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
    // Wait one event-loop iteration, so that the leases for requests already in the socket buffer are part of this
    // commit.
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
      for (const lease of latest.values()) this.#rollBack(lease);
      return false;
    }
    for (const lease of latest.values()) {
      if (this.#table.get(lease.ip) === lease) this.#durable.delete(lease.ip);
      else this.#durable.set(lease.ip, lease);
    }
    return true;
  }

  /** Rolls back a lease that was not saved, unless the address has a newer lease that is waiting for its own commit. */
  #rollBack(lease: Lease): void {
    if (this.#table.get(lease.ip) !== lease) return;
    this.#table.restore(lease.ip, this.#durable.get(lease.ip));
    this.#durable.delete(lease.ip);
  }
}
