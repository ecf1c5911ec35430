import { LRUCache } from "lru-cache";
import type { Update } from "./files/manifest.ts";

const defaultBudgetBytes = 64 * 1024 * 1024;

/** The approximate memory of one entry of a manifest. */
const fileBytes = 512;

/** Keeps rendered updates until their nodes download them, so that each is rendered once. If they exceed the budget, the oldest are dropped. */
export class PendingUpdates {
  readonly #byNode: LRUCache<number, Update>;
  /** A content that many nodes share, such as /etc/hosts, counts only for the first of them. */
  readonly #counted = new WeakSet<Uint8Array>();

  constructor(budgetBytes = defaultBudgetBytes) {
    this.#byNode = new LRUCache({ maxSize: budgetBytes });
  }

  keep(nodeId: number, update: Update): void {
    // The cache accepts no entry without a size.
    let bytes = 1;
    for (const content of update.contents.values()) {
      bytes += fileBytes + (this.#counted.has(content) ? 0 : content.length);
      this.#counted.add(content);
    }
    this.#byNode.set(nodeId, update, { size: bytes });
  }

  /** Removes and returns a node's update. */
  take(nodeId: number): Update | undefined {
    const update = this.#byNode.get(nodeId);
    this.#byNode.delete(nodeId);
    return update;
  }
}
