import pLimit from "p-limit";
import type { OneTimeOrder } from "../model/one-time-boot.ts";
import type { NodeValues } from "./node-values-store.ts";

/**
 * The orders for one-time boots, at most one for each node. Like a disk wipe, an order is no part of the inventory, and each step is on
 * disk before it takes effect:
 *
 *     pending ──the loader has all files──▶ started ──next boot──▶ ended
 *        └──the machine cannot start it──▶ failed
 */
export class OneTimeOrders {
  readonly #store: NodeValues<OneTimeOrder>;
  #orders = new Map<number, OneTimeOrder>();
  readonly #serially = pLimit(1);

  constructor(store: NodeValues<OneTimeOrder>) {
    this.#store = store;
  }

  async load(): Promise<void> {
    this.#orders = await this.#store.all();
  }

  /** Drops the order of a removed node from memory. The database has deleted it with the node. */
  forget(nodeId: number): void {
    this.#orders.delete(nodeId);
  }

  of(nodeId: number): OneTimeOrder | undefined {
    return this.#orders.get(nodeId);
  }

  /** Returns the orders by node ID. It includes those of nodes that were removed since the head started. */
  all(): ReadonlyMap<number, OneTimeOrder> {
    return this.#orders;
  }

  /** Stores the orders of several nodes atomically. Undefined removes a node's order. Returns the previous orders. */
  replace(
    orders: readonly (readonly [nodeId: number, order: OneTimeOrder | undefined])[],
  ): Promise<(OneTimeOrder | undefined)[]> {
    return this.#serially(async () => {
      const previous = orders.map(([nodeId]) => this.of(nodeId));
      await this.#store.saveAll(orders);
      for (const [nodeId, order] of orders) {
        if (order === undefined) this.#orders.delete(nodeId);
        else this.#orders.set(nodeId, order);
      }
      return previous;
    });
  }

  /** Moves an order to its next state. Returns false if it has been cancelled, replaced or moved in the meantime. */
  advance(nodeId: number, order: OneTimeOrder, fields: Partial<OneTimeOrder>): Promise<boolean> {
    return this.#serially(async () => {
      if (this.of(nodeId) !== order) return false;
      const next = { ...order, ...fields };
      await this.#store.saveAll([[nodeId, next]]);
      this.#orders.set(nodeId, next);
      return true;
    });
  }
}
