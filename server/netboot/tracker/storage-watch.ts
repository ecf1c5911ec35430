import { createHash } from "node:crypto";
import type { ArrayReport, StorageRefusal, StorageReport } from "../../../common/contract.ts";
import type { Clock } from "../../base/lib/clock.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Record as RecordEvent, Subject } from "../../state/model/boot-event.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { storageChanges } from "./storage-changes.ts";
import { isUnfinished, ownDisks, withVanishedDisks } from "./vanished-disks.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";

export type StorageWatchDeps = {
  nodeTables: NodeTables;
  record: RecordEvent;
  subjectOf: (node: ClusterNode) => Subject | undefined;
  clock: Clock;
  log: Log;
};

/** The part of a node's storage report that is kept in memory. The rest is only needed for display and stays in the database. */
export type StorageState = {
  arrays: readonly ArrayReport[];
  refusals: readonly StorageRefusal[];
  unmounted: readonly string[];
  /** The serial numbers and paths of the disks that the node has set up. */
  ownDisks: readonly string[];
  root: StorageReport["root"];
  /** Hash of the report without its arrays and its root file. */
  digest: string;
};

/** Tracks the storage state of all nodes and records changes as events. */
export class StorageWatch {
  readonly #deps: StorageWatchDeps;
  readonly #states = new Map<number, StorageState>();
  readonly #reports: NodeTable<StorageReport>;

  constructor(deps: StorageWatchDeps) {
    this.#deps = deps;
    this.#reports = deps.nodeTables.declare("node_storage", {
      keptOnRemoval: "session",
      isCached: false,
      delayed: { delayMs: 1000, log: deps.log, failure: "cannot save the storage reports of nodes" },
      onLoad: (nodeId, report) => void this.#states.set(nodeId, summarize(report)),
      onRemoval: (nodeId) => this.#states.delete(nodeId),
      onReturn: (node, report) => report && void this.#states.set(node.id, summarize(report)),
    });
  }

  /** Processes a node's storage report. An agent that `isUnsupported` may not mark its own disks, so no loss follows from a missing mark. */
  heard(node: ClusterNode, received: StorageReport, { isUnsupported = false } = {}): void {
    const { record, subjectOf, clock } = this.#deps;
    const before = this.#states.get(node.id);
    const report = withVanishedDisks(
      received,
      before && isUnsupported ? { ...before, ownDisks: [] } : before,
    );
    const after = {
      ...summarize(report),
      ...(before && isUnfinished(report) && { ownDisks: before.ownDisks }),
    };
    this.#states.set(node.id, after);
    const subject = subjectOf(node);
    if (subject !== undefined) {
      const atMs = clock.nowMs();
      for (const change of storageChanges(before, after))
        record({ kind: "storage", ...subject, atMs, ...change });
    }
    // Skip the database write if only the progress percentage of a RAID array or a download has changed.
    if (before !== undefined && JSON.stringify(settled(before)) === JSON.stringify(settled(after))) return;
    this.#reports.set(node.id, report);
    void this.#reports.flush();
  }

  stateOf(nodeId: number): StorageState | undefined {
    return this.#states.get(nodeId);
  }

  /** Returns the node's latest complete report. */
  async reportOf(nodeId: number): Promise<StorageReport | undefined> {
    const state = this.#states.get(nodeId);
    if (state === undefined) return undefined;
    const report = await this.#reports.read(nodeId);
    return report && { ...report, arrays: state.arrays, ...(state.root && { root: state.root }) };
  }
}

function summarize({ arrays, root, ...rest }: StorageReport): StorageState {
  return {
    arrays,
    root,
    refusals: rest.refusals,
    ownDisks: ownDisks(rest.disks),
    unmounted: rest.filesystems.flatMap(({ target, mounted }) => (mounted ? [] : [target])),
    digest: createHash("sha256").update(JSON.stringify(rest)).digest("base64"),
  };
}

function settled({ arrays, root, ...rest }: StorageState): object {
  return {
    ...rest,
    arrays: arrays.map((array) => ({ ...array, percent: 0 })),
    root: root && { ...root, next: { ...root.next, percent: 0 } },
  };
}
