import type { Hardware } from "../../../common/contract.ts";
import { DelayedWriter } from "../../base/lib/delayed-writer.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { NodeState, TrackerBatch, WrittenEvent } from "../../state/model/boot-record.ts";
import type { DiscoveredMachine } from "../../state/model/node.ts";

/** The Journal calls `state` and `machine` only when it writes, so that a node or machine that changed several times is written once. */
export type JournalDeps = {
  save: (batch: TrackerBatch) => Promise<void>;
  state: (nodeId: number) => NodeState | undefined;
  machine: (mac: Mac) => DiscoveredMachine | undefined;
  log: Log;
};

const writeAfterMs = 100;
/** The maximum number of rows of each kind in one commit, so that a commit does not delay the handling of packets for long. */
const rowsOfCommit = 500;
/** The maximum number of queued events while writes fail, for example because the disk is full. */
const queueLimit = 100_000;

/** The tracker's write queue. Failed writes are retried, and up to `queueLimit` events are retained meanwhile. */
export class Journal {
  readonly #deps: JournalDeps;
  #events: WrittenEvent[] = [];
  readonly #states = new Set<number>();
  readonly #hardware = new Map<number, Hardware>();
  readonly #machines = new Set<Mac>();
  readonly #forgotten = new Set<Mac>();
  /** Only schedules the writes. Its key type is `void` because the fields above already record what has changed. */
  readonly #writer: DelayedWriter<void>;

  constructor(deps: JournalDeps) {
    this.#deps = deps;
    this.#writer = new DelayedWriter({
      delayMs: writeAfterMs,
      write: () => this.#writeAll(),
      log: deps.log,
      failure: "cannot save boot events",
    });
  }

  event(event: WrittenEvent): void {
    if (this.#events.length < queueLimit) this.#events.push(event);
    this.#writer.changed();
  }

  state(nodeId: number): void {
    this.#states.add(nodeId);
    this.#writer.changed();
  }

  hardware(nodeId: number, hardware: Hardware): void {
    this.#hardware.set(nodeId, hardware);
    this.#writer.changed();
  }

  machine(mac: Mac): void {
    this.#machines.add(mac);
    this.#forgotten.delete(mac);
    this.#writer.changed();
  }

  forget(mac: Mac): void {
    this.#machines.delete(mac);
    this.#forgotten.add(mac);
    this.#writer.changed();
  }

  /** Resolves once everything queued before the call has been written, or a write has failed. */
  flush(): Promise<void> {
    return this.#writer.flush();
  }

  stop(): Promise<void> {
    return this.#writer.stop();
  }

  async #writeAll(): Promise<void> {
    for (let batch = this.#take(); batch !== undefined; batch = this.#take()) {
      try {
        await this.#deps.save(batch);
      } catch (error) {
        this.#putBack(batch);
        throw error;
      }
    }
  }

  /**
   * Takes the next batch from the queue. An unknown machine is deleted only after all events are written, so that none of its events
   * remain.
   */
  #take(): TrackerBatch | undefined {
    const { state, machine } = this.#deps;
    const batch: TrackerBatch = {
      events: this.#events.slice(0, rowsOfCommit),
      states: takeFrom(this.#states).flatMap((nodeId) => state(nodeId) ?? []),
      hardware: takeFrom(this.#hardware),
      discovered: takeFrom(this.#machines).flatMap((mac) => machine(mac) ?? []),
      forgotten: this.#events.length > rowsOfCommit ? [] : takeFrom(this.#forgotten),
    };
    this.#events = this.#events.slice(rowsOfCommit);
    return Object.values(batch).some((rows) => rows.length > 0) ? batch : undefined;
  }

  #putBack(batch: TrackerBatch): void {
    this.#events = [...batch.events, ...this.#events].slice(0, queueLimit);
    for (const { nodeId } of batch.states) this.#states.add(nodeId);
    for (const [nodeId, hardware] of batch.hardware) {
      if (!this.#hardware.has(nodeId)) this.#hardware.set(nodeId, hardware);
    }
    for (const { mac } of batch.discovered) if (!this.#forgotten.has(mac)) this.#machines.add(mac);
    for (const mac of batch.forgotten) if (!this.#machines.has(mac)) this.#forgotten.add(mac);
  }
}

/** Removes and returns up to `rowsOfCommit` entries from the start of a set or map. */
function takeFrom<T>(from: Set<T>): T[];
function takeFrom<K, V>(from: Map<K, V>): [K, V][];
function takeFrom(from: Set<unknown> | Map<unknown, unknown>): unknown[] {
  const taken: unknown[] = [];
  for (const item of from) {
    if (taken.length === rowsOfCommit) break;
    taken.push(item);
  }
  for (const item of taken) from.delete(from instanceof Map ? (item as [unknown])[0] : item);
  return taken;
}
