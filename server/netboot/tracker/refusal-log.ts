import { RepeatFilter } from "../../../common/repeat-filter.ts";
import type { Clock } from "../../base/lib/clock.ts";
import type { Log } from "../../base/lib/log.ts";
import type { AccessRefusal, Record as RecordEvent, Subject } from "../../state/model/boot-event.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { Allowance } from "./allowance.ts";

export type RefusalLogDeps = {
  record: RecordEvent;
  subjectOf: (node: ClusterNode) => Subject | undefined;
  clock: Clock;
  log: Log;
};

/** The same refusal is recorded at most once in this interval. */
const repeatMs = 60_000;
const nodeRate = { burst: 20, perSecond: 0.1 };
const logRate = { burst: 100, perSecond: 1 };

/** Records refused requests in the timeline and the log, at a limited rate. */
export class RefusalLog {
  readonly #deps: RefusalLogDeps;
  readonly #allowances = new Map<number, Allowance>();
  readonly #repeats = new RepeatFilter(repeatMs, 100_000);
  readonly #logLines = new Allowance(logRate);

  constructor(deps: RefusalLogDeps) {
    this.#deps = deps;
  }

  /** Records a refused request that was made in a node's name. */
  record = (node: ClusterNode, { mac, ...refusal }: AccessRefusal): void => {
    const { record, subjectOf, clock } = this.#deps;
    const atMs = clock.nowMs();
    const { address, message } = refusal;
    const allowance = this.#allowances.get(node.id) ?? new Allowance(nodeRate);
    this.#allowances.set(node.id, allowance);
    const key = `${node.id} ${message}`;
    if (this.#repeats.isRepeat(key, atMs) || !allowance.take(atMs)) return;
    this.#repeats.startInterval(key, atMs);
    this.warn({ node: node.name, address }, `rejected a request: ${message}`);
    // Fall back to the request's MAC address, because a node identified by UUID or switch port has none before its first boot.
    const subject = subjectOf(node) ?? (mac === undefined ? undefined : { mac, nodeId: node.id });
    if (subject !== undefined) record({ kind: "refused", ...subject, atMs, ...refusal });
  };

  /** Logs a refused request that cannot be attributed to a node. */
  warn(fields: Record<string, string>, message: string): void {
    if (this.#logLines.take(this.#deps.clock.nowMs())) this.#deps.log.warn(fields, message);
  }
}
