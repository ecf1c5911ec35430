import pLimit from "p-limit";
import { systemClock } from "../../base/lib/clock.ts";
import { type OneTimeOrder, withExpiry } from "../model/one-time-boot.ts";
import type { NodeTable } from "./node-table.ts";
import type { NodeTables } from "./node-tables.ts";

/**
 * The orders for one-time boots, at most one for each node. Like a disk wipe, an order is no part of the inventory, and each step is on
 * disk before it takes effect:
 *
 *     pending ──the loader has all files──▶ started ──next boot──▶ ended
 *        └──the machine cannot start it, or a day passes──▶ failed
 */
export class OneTimeOrders {
  readonly #orders: NodeTable<OneTimeOrder>;
  readonly #serially = pLimit(1);

  constructor(nodeTables: NodeTables) {
    this.#orders = nodeTables.declare("one_time_boots", { keptOnRemoval: "nothing" });
  }

  of(nodeId: number): OneTimeOrder | undefined {
    const order = this.#orders.get(nodeId);
    return order && withExpiry(order, systemClock.nowMs());
  }

  /** Returns the orders by node ID as they are stored, without their expiry. */
  all(): ReadonlyMap<number, OneTimeOrder> {
    return this.#orders.all();
  }

  /** Stores the orders of several nodes atomically. Undefined removes a node's order. Returns the previous orders. */
  replace(
    orders: readonly (readonly [nodeId: number, order: OneTimeOrder | undefined])[],
  ): Promise<(OneTimeOrder | undefined)[]> {
    return this.#serially(async () => {
      const previous = orders.map(([nodeId]) => this.of(nodeId));
      await this.#orders.save(orders);
      return previous;
    });
  }

  /** Moves an order to its next state. Returns false if it has been cancelled, replaced or moved in the meantime. */
  advance(nodeId: number, order: OneTimeOrder, fields: Partial<OneTimeOrder>): Promise<boolean> {
    return this.#serially(async () => {
      if (this.of(nodeId) !== order) return false;
      await this.#orders.save([[nodeId, { ...order, ...fields }]]);
      return true;
    });
  }
}
