import type { Update } from "./files/manifest.ts";

const defaultBudgetBytes = 64 * 1024 * 1024;

/** The approximate memory of one entry of a manifest. */
const fileBytes = 512;

/** Keeps rendered updates until their nodes download them, so that each is rendered once. If they exceed the budget, the oldest are dropped. */
export class PendingUpdates {
  readonly #budgetBytes: number;
  readonly #byNode = new Map<number, { update: Update; bytes: number }>();
  /** A content that many nodes share, such as /etc/hosts, counts only for the first of them. */
  readonly #counted = new WeakSet<Uint8Array>();
  #bytes = 0;

  constructor(budgetBytes = defaultBudgetBytes) {
    this.#budgetBytes = budgetBytes;
  }

  keep(nodeId: number, update: Update): void {
    this.take(nodeId);
    let bytes = 0;
    for (const content of update.contents.values()) {
      bytes += fileBytes + (this.#counted.has(content) ? 0 : content.length);
      this.#counted.add(content);
    }
    this.#byNode.set(nodeId, { update, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#byNode.keys()) {
      if (this.#bytes <= this.#budgetBytes) break;
      this.take(oldest);
    }
  }

  /** Removes and returns a node's update. */
  take(nodeId: number): Update | undefined {
    const kept = this.#byNode.get(nodeId);
    this.#byNode.delete(nodeId);
    this.#bytes -= kept?.bytes ?? 0;
    return kept?.update;
  }
}
