import { createHash } from "node:crypto";
import type { DiskIdentity, WipeOrder } from "../../common/contract.ts";
import type { WipeState } from "../model/wipe-orders.ts";

export type WipeStore = {
  saveOrder: (nodeId: number, order: WipeState) => Promise<void>;
  removeOrder: (nodeId: number) => Promise<void>;
  orders: () => Promise<Map<number, WipeState>>;
};

/**
 * Pending disk wipes: at most one per node, valid for one boot. Each step is stored on disk before it takes effect:
 *
 *     requested ──overlay fetched──▶ bound to that boot ──node confirms──▶ consumed by that run
 *
 * If that boot does not perform the wipe, the request expires. It never applies to a later boot.
 */
export class WipeOrders {
  readonly #store: WipeStore;
  #orders = new Map<number, WipeState>();
  #last: Promise<unknown> = Promise.resolve();

  constructor(store: WipeStore) {
    this.#store = store;
  }

  async load(): Promise<void> {
    this.#orders = await this.#store.orders();
  }

  /** What a node's next boot will carry. */
  pending(nodeId: number): WipeOrder | undefined {
    const order = this.#orders.get(nodeId);
    return order === undefined || order.boot !== undefined ? undefined : order;
  }

  /** Replaces an order that was not used. */
  order(
    nodeId: number,
    { id, disks, nowMs }: { id: string; disks: readonly DiskIdentity[]; nowMs: number },
  ): Promise<void> {
    return this.#inTurn(() => this.#set(nodeId, { id, disks, orderedAtMs: nowMs }));
  }

  /** @returns false when there was none */
  cancel(nodeId: number): Promise<boolean> {
    return this.#inTurn(async () => {
      if (!this.#orders.has(nodeId)) return false;
      await this.#store.removeOrder(nodeId);
      return this.#orders.delete(nodeId);
    });
  }

  /** The order for the overlay of the boot with this token. Another boot's is gone for good. */
  carry(nodeId: number, token: string): Promise<WipeOrder | undefined> {
    // Nearly every node has none.
    if (!this.#orders.has(nodeId)) return Promise.resolve(undefined);
    return this.#inTurn(async () => {
      const order = this.#orders.get(nodeId);
      if (order === undefined) return undefined;
      const boot = createHash("sha256").update(token).digest("hex");
      if (order.boot === undefined) await this.#set(nodeId, { ...order, boot });
      else if (order.boot !== boot || order.nonce !== undefined) return undefined;
      return { id: order.id, disks: order.disks };
    });
  }

  /** @returns the order when this run may carry it out; the same nonce is answered alike */
  spend(
    nodeId: number,
    request: { id: string; nonce: string; token: string },
  ): Promise<WipeOrder | undefined> {
    return this.#inTurn(async () => {
      const order = this.#orders.get(nodeId);
      const boot = createHash("sha256").update(request.token).digest("hex");
      if (order === undefined || order.id !== request.id || order.boot !== boot) return undefined;
      if (order.nonce !== undefined) return order.nonce === request.nonce ? order : undefined;
      await this.#set(nodeId, { ...order, nonce: request.nonce });
      return order;
    });
  }

  async #set(nodeId: number, order: WipeState): Promise<void> {
    await this.#store.saveOrder(nodeId, order);
    this.#orders.set(nodeId, order);
  }

  #inTurn<T>(change: () => Promise<T>): Promise<T> {
    const turn = this.#last.then(change, change);
    this.#last = turn.catch(() => undefined);
    return turn;
  }
}
