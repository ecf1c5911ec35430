import type { Load } from "../../../common/contract.ts";
import type { ClockStep } from "../../base/lib/clock.ts";
import type { ClusterNode } from "../../state/model/node.ts";

export type LoadSample = { atMs: number; cpuBusy: number; load: number; memoryAvailableBytes: number };

/** The values of all nodes at one time, at three times the node's ID. NaN marks a node that was not up. */
type Frame = { atMs: number; values: Float32Array; meanCpuBusy: number | undefined };

const keptMs = 3_600_000;
const shortestIntervalMs = 10_000;
const budgetBytes = 16 * 1024 * 1024;

/** Holds the load of every node for the last hour, in memory. A large cluster is sampled less often, to fit the budget. */
export class LoadHistory {
  #frames: Frame[] = [];

  /** Time between two samples. */
  get intervalMs(): number {
    const frameBytes = this.#frames.at(-1)?.values.byteLength ?? 0;
    return Math.max(shortestIntervalMs, Math.ceil((keptMs * frameBytes) / budgetBytes));
  }

  /** Adds a sample. `loadOf` returns undefined for a node that is not up. */
  record(atMs: number, nodes: readonly ClusterNode[], loadOf: (node: ClusterNode) => Load | undefined): void {
    const lastId = nodes.reduce((largest, { id }) => Math.max(largest, id), 0);
    const values = new Float32Array(3 * (lastId + 1)).fill(Number.NaN);
    let [busy, count] = [0, 0];
    for (const node of nodes) {
      const load = loadOf(node);
      if (load === undefined) continue;
      values.set([load.cpuBusy, load.average[0], load.memoryAvailableBytes], 3 * node.id);
      busy += load.cpuBusy;
      count += 1;
    }
    // Frames from the future are dropped too: the clock was set back.
    this.#frames = this.#frames.filter((frame) => frame.atMs > atMs - keptMs && frame.atMs < atMs);
    this.#frames.push({ atMs, values, meanCpuBusy: count === 0 ? undefined : busy / count });
  }

  moveTimes(move: ClockStep["move"]): void {
    for (const frame of this.#frames) frame.atMs = move(frame.atMs);
  }

  /** Returns a node's samples, oldest first. Earlier frames may belong to a removed node with the same ID. */
  of({ id, addedAtMs }: ClusterNode): LoadSample[] {
    return this.#frames.flatMap(({ atMs, values }) => {
      const [cpuBusy = Number.NaN, load = 0, memoryAvailableBytes = 0] = values.subarray(3 * id, 3 * id + 3);
      return atMs < addedAtMs || Number.isNaN(cpuBusy) ? [] : { atMs, cpuBusy, load, memoryAvailableBytes };
    });
  }

  /** Returns the mean CPU use of the nodes that were up, oldest first. */
  meanCpuBusy(): { atMs: number; value: number }[] {
    return this.#frames.flatMap(({ atMs, meanCpuBusy: value }) =>
      value === undefined ? [] : { atMs, value },
    );
  }
}
