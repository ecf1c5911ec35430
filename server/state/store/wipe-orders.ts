import { createHash } from "node:crypto";
import pLimit from "p-limit";
import type { DiskIdentity, WipeOrder } from "../../../common/contract.ts";
import { systemClock } from "../../base/lib/clock.ts";
import { hasExpired, type WipeState } from "../model/wipe-orders.ts";
import type { NodeTable } from "./node-table.ts";
import type { NodeTables } from "./node-tables.ts";

/**
 * Pending disk wipes: at most one per node, valid for one boot. Each step is stored on disk before it takes effect:
 *
 *     requested ──overlay fetched──▶ bound to that boot ──node confirms──▶ consumed by that run
 *         └──a day passes──▶ expired
 *
 * A request never applies to a later boot, even if its own has not performed the wipe.
 */
export class WipeOrders {
  readonly #orders: NodeTable<WipeState>;
  readonly #serially = pLimit(1);

  constructor(nodeTables: NodeTables) {
    this.#orders = nodeTables.declare("wipe_orders", { keptOnRemoval: "nothing" });
  }

  /** Returns the wipe request that the node's next boot will receive. */
  pending(nodeId: number): WipeState | undefined {
    const order = this.#valid(nodeId);
    return order?.boot === undefined ? order : undefined;
  }

  /** Returns the node's wipe request if no boot has got it in time. */
  expired(nodeId: number): WipeState | undefined {
    return this.#valid(nodeId) === undefined ? this.#orders.get(nodeId) : undefined;
  }

  /** Requests a wipe. Replaces any earlier request for the node. */
  order(
    nodeId: number,
    { id, disks, nowMs }: { id: string; disks: readonly DiskIdentity[]; nowMs: number },
  ): Promise<void> {
    return this.#serially(() => this.#set(nodeId, { id, disks, orderedAtMs: nowMs }));
  }

  /** @returns false if the node had no wipe request */
  cancel(nodeId: number): Promise<boolean> {
    return this.#serially(async () => {
      if (!this.#orders.has(nodeId)) return false;
      await this.#set(nodeId, undefined);
      return true;
    });
  }

  /**
   * Assigns the node's wipe request to the boot that has this boot token, and returns the request.
   * Returns undefined if there is no request, if it has expired or was already used, or if it belongs to another boot.
   */
  carry(nodeId: number, token: string): Promise<WipeOrder | undefined> {
    // Fast path: almost no node has a wipe request.
    if (!this.#orders.has(nodeId)) return Promise.resolve(undefined);
    return this.#serially(async () => {
      const order = this.#valid(nodeId);
      if (order === undefined) return undefined;
      const boot = createHash("sha256").update(token).digest("hex");
      if (order.boot === undefined) await this.#set(nodeId, { ...order, boot });
      else if (order.boot !== boot || order.nonce !== undefined) return undefined;
      return { id: order.id, disks: order.disks };
    });
  }

  /**
   * Marks the wipe request as used and returns it. Returns undefined if the node must not wipe.
   * A repeated call succeeds only with the same `nonce`, so that the node can retry after a lost response.
   */
  spend(
    nodeId: number,
    request: { id: string; nonce: string; token: string },
  ): Promise<WipeOrder | undefined> {
    return this.#serially(async () => {
      const order = this.#orders.get(nodeId);
      const boot = createHash("sha256").update(request.token).digest("hex");
      if (order === undefined || order.id !== request.id || order.boot !== boot) return undefined;
      if (order.nonce !== undefined) return order.nonce === request.nonce ? order : undefined;
      await this.#set(nodeId, { ...order, nonce: request.nonce });
      return order;
    });
  }

  #valid(nodeId: number): WipeState | undefined {
    const order = this.#orders.get(nodeId);
    return order === undefined || hasExpired(order, systemClock.nowMs()) ? undefined : order;
  }

  #set(nodeId: number, order: WipeState | undefined): Promise<void> {
    return this.#orders.save([[nodeId, order]]);
  }
}
