import { DelayedWriter } from "../base/lib/delayed-writer.ts";
import type { Ipv4 } from "../base/lib/ipv4.ts";
import type { Log } from "../base/lib/log.ts";
import type { Lease } from "../state/model/node.ts";
import { LeaseLog } from "../state/store/leases/lease-log.ts";

const saveDelayMs = 1000;

/** Holds the committed leases. The lease file follows with a delay, because it is read only when a head continues alone. */
export class LeaseCopy {
  readonly #leases: Map<Ipv4, Lease>;
  #file: { log: LeaseLog; writer: DelayedWriter<Ipv4 | "all"> } | undefined;

  constructor(leases: readonly Lease[]) {
    this.#leases = new Map(leases.map((lease) => [lease.ip, lease]));
  }

  all(): Lease[] {
    return [...this.#leases.values()];
  }

  update(leases: readonly Lease[]): void {
    for (const lease of leases) {
      this.#leases.set(lease.ip, lease);
      this.#file?.writer.changed(lease.ip);
    }
  }

  /** Replaces the lease file with these leases, and keeps it current until `close`. */
  keepInFile(stateDirectory: string, log: Log): void {
    const leaseLog = new LeaseLog(stateDirectory, log);
    const all = { [Symbol.iterator]: () => this.#leases.values() };
    const writer = new DelayedWriter<Ipv4 | "all">({
      delayMs: saveDelayMs,
      write: (addresses) =>
        leaseLog.saveLeases(
          addresses.flatMap((ip) => (ip === "all" ? [] : (this.#leases.get(ip) ?? []))),
          all,
        ),
      log,
      failure: "cannot update the lease file",
    });
    // The first save of a lease log writes all leases.
    writer.changed("all");
    this.#file = { log: leaseLog, writer };
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.writer.stop();
    await file?.log.close();
  }
}
