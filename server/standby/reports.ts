import type { HeadReport } from "../state/model/member.ts";
import { below, type EtcdClient } from "./etcd-client.ts";
import { keys } from "./keys.ts";

/** `position` is the number of the next log entry that the head will write or apply. It is absent while the head loads. */
export type OwnReport = Omit<HeadReport, "lag" | "isAlive"> & { position: number | undefined };

/** A report that came straight from the other head has no `revision`. */
type Received = { report: OwnReport; revision?: number; changedAtMs: number };

/** Each head writes this often in quiet mode too, so that a member whose disk has failed is noticed before it is needed. */
const quietExchangeMs = 60_000;

/** Exchanges the states of the heads through etcd. A head counts as alive while its report is rewritten, so no clocks are compared. */
export class Reports {
  readonly #etcd: EtcdClient;
  readonly #takeoverMs: number;
  #received = new Map<string, Received>();
  #exchangedAtMs = -Infinity;
  #writtenAtMs = -Infinity;

  constructor(etcd: EtcdClient, takeoverMs: number) {
    this.#etcd = etcd;
    this.#takeoverMs = takeoverMs;
  }

  /** Writes this head's report and reads the others. @throws EtcdError */
  async exchange(own: OwnReport, signal: AbortSignal): Promise<void> {
    const run = [{ put: keys.reports + own.name, value: JSON.stringify(own) }, { get: below(keys.reports) }];
    const { results } = await this.#etcd.transact({ run }, signal);
    const isFirst = this.#writtenAtMs === -Infinity;
    this.#exchangedAtMs = this.#writtenAtMs = performance.now();
    const entries = (results[1] ?? []).map(({ key, value, revision }): [string, Received] => {
      const known = this.#received.get(key);
      // The report in etcd can be much older than one that came straight from the other head.
      if (known !== undefined && (known.revision ?? revision) === revision)
        return [key, { ...known, revision }];
      // The first reports that this process reads can be of any age.
      const changedAtMs = isFirst ? -Infinity : this.#exchangedAtMs;
      return [key, { report: JSON.parse(value.toString()) as OwnReport, revision, changedAtMs }];
    });
    this.#received = new Map(entries);
  }

  /** Takes the report from a heartbeat or its reply, which heads exchange only while both have a majority. */
  receive(report: OwnReport): void {
    this.#exchangedAtMs = performance.now();
    this.#received.set(keys.reports + report.name, { report, changedAtMs: this.#exchangedAtMs });
  }

  isDueInQuietMode(): boolean {
    return performance.now() - this.#writtenAtMs > quietExchangeMs;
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
