import type { ClusterNode } from "../../state/model/node.ts";
import type { Admission, SlotResponse } from "./admission.ts";
import type { BootFile } from "./boot-urls.ts";
import type { BootPlans } from "./boot-plans.ts";

export type BootQueueDeps = {
  admission: Admission;
  bootPlans: Pick<BootPlans, "planOf" | "rootCache">;
  /** Returns a monotonic time in milliseconds. */
  elapsedMs: () => number;
};

/** Follows the downloads of each boot, and gives the node a download slot of `Admission` for as long as it needs one. */
export class BootQueue {
  readonly #deps: BootQueueDeps;
  /** The time of the last progress of each unfinished download, by node ID. It must outlast the download slot, which can expire. */
  readonly #progressMs = new Map<number, number>();

  constructor(deps: BootQueueDeps) {
    this.#deps = deps;
  }

  /** Grants the node a download slot, or queues it. */
  request(node: ClusterNode): SlotResponse {
    return this.#deps.admission.request(node.id, this.#deps.elapsedMs());
  }

  /** Records that the node has downloaded part of its kernel, initrd, overlay or root image. */
  progress(node: ClusterNode): void {
    const nowMs = this.#deps.elapsedMs();
    this.#progressMs.set(node.id, nowMs);
    this.#deps.admission.progress(node.id, nowMs);
  }

  /** Returns the time since an unfinished download of the node last made progress. */
  downloadIdleMs(node: ClusterNode): number | undefined {
    const atMs = this.#progressMs.get(node.id);
    return atMs === undefined ? undefined : this.#deps.elapsedMs() - atMs;
  }

  /** Records that the node has started a download. */
  downloadStarted(node: ClusterNode, file: BootFile | "image"): void {
    if (file === "image") this.#deps.admission.grant(node.id, this.#deps.elapsedMs());
    this.progress(node);
    if (file === "initrd") this.#deps.admission.initrdStarted(node.id);
  }

  /**
   * Records a finished download, and releases the download slot after the last file. The last file is the root image if the root is in RAM
   * and comes from the head, and otherwise the overlay.
   */
  downloadFinished(node: ClusterNode, file: BootFile | "image"): void {
    this.#progressMs.delete(node.id);
    if (file === "initrd") this.#deps.admission.initrdFinished(node.id);
    const { root, image } = this.#deps.bootPlans.planOf(node);
    const awaitsRoot = root === "ram" && this.#deps.bootPlans.rootCache(node, image) === undefined;
    const isLastFile = file === "image" || (file === "overlay" && !awaitsRoot);
    if (isLastFile) this.#deps.admission.release(node.id);
  }

  /** Releases the node's download slot. */
  release(node: ClusterNode): void {
    this.#deps.admission.release(node.id);
  }

  /** Returns the number of machines ahead of this node in the boot queue, or undefined if it is not queued. */
  position(node: ClusterNode): number | undefined {
    return this.#deps.admission.position(node.id, this.#deps.elapsedMs());
  }

  /** Returns true while the node is in the boot queue, or makes progress with its downloads. */
  isLoading(node: ClusterNode): boolean {
    return this.#deps.admission.holds(node.id, this.#deps.elapsedMs());
  }

  counters(): { loading: number; waiting: number } {
    return this.#deps.admission.counts(this.#deps.elapsedMs());
  }
}
