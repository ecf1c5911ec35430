import type { HeadReport } from "../state/model/member.ts";
import { below, type EtcdClient } from "./etcd-client.ts";
import { keys } from "./keys.ts";

/** `position` is the number of the next log entry that the head will write or apply. It is absent while the head loads. */
export type OwnReport = Omit<HeadReport, "lag" | "isAlive"> & { position: number | undefined };

type Received = { report: OwnReport; revision: number; changedAtMs: number };

/** Exchanges the states of the heads through etcd. A head counts as alive while its report is rewritten, so no clocks are compared. */
export class Reports {
  readonly #etcd: EtcdClient;
  readonly #takeoverMs: number;
  #received = new Map<string, Received>();
  #exchangedAtMs = -Infinity;

  constructor(etcd: EtcdClient, takeoverMs: number) {
    this.#etcd = etcd;
    this.#takeoverMs = takeoverMs;
  }

  /** Writes this head's report and reads the others. @throws EtcdError */
  async exchange(own: OwnReport, signal: AbortSignal): Promise<void> {
    const run = [{ put: keys.reports + own.name, value: JSON.stringify(own) }, { get: below(keys.reports) }];
    const { results } = await this.#etcd.transact({ run }, signal);
    const isFirst = this.#exchangedAtMs === -Infinity;
    this.#exchangedAtMs = performance.now();
    const entries = (results[1] ?? []).map(({ key, value, revision }): [string, Received] => {
      const known = this.#received.get(key);
      if (known?.revision === revision) return [key, known];
      // The first reports that this process reads can be of any age.
      const changedAtMs = isFirst ? -Infinity : this.#exchangedAtMs;
      return [key, { report: JSON.parse(value.toString()) as OwnReport, revision, changedAtMs }];
    });
    this.#received = new Map(entries);
  }

  hasMajority(): boolean {
    return this.#isRecent(this.#exchangedAtMs);
  }

  /** Returns the reports of all heads, sorted by name. */
  all(own: OwnReport): HeadReport[] {
    const others = [...this.#received.values()].filter(({ report }) => report.name !== own.name);
    const heads = [{ report: own, changedAtMs: performance.now() }, ...others];
    const newest = Math.max(...heads.map(({ report }) => report.position ?? 0));
    return heads
      .map(({ report: { position, ...report }, changedAtMs }) => ({
        ...report,
        lag: newest - (position ?? newest),
        isAlive: this.#isRecent(changedAtMs),
      }))
      .toSorted((left, right) => left.name.localeCompare(right.name));
  }

  async forget(name: string): Promise<void> {
    await this.#etcd.transact({ run: [{ delete: { key: keys.reports + name } }] });
    this.#received.delete(keys.reports + name);
  }

  #isRecent(atMs: number): boolean {
    return performance.now() - atMs < this.#takeoverMs;
  }
}
