import type { StorageReport } from "../../../common/contract.ts";
import type { WipeState } from "../model/wipe-orders.ts";
import { upgradeStorage } from "../model/older-agents.ts";
import type { Database } from "./database.ts";
import { NodeValuesStore } from "./node-values-store.ts";

/** Stores storage reports and pending wipes. Writes are on disk when their promise resolves. */
export class StorageStore {
  readonly #reports: NodeValuesStore<StorageReport>;
  readonly #orders: NodeValuesStore<WipeState>;

  constructor(database: Database) {
    this.#reports = new NodeValuesStore(database, "node_storage");
    this.#orders = new NodeValuesStore(database, "wipe_orders");
  }

  saveReport(nodeId: number, report: StorageReport): Promise<void> {
    return this.#reports.save(nodeId, report);
  }

  /** Returns undefined if the node has never reported its storage. */
  async reportOf(nodeId: number): Promise<StorageReport | undefined> {
    const report = await this.#reports.of(nodeId);
    return report && upgradeStorage(report);
  }

  async reports(): Promise<Map<number, StorageReport>> {
    const stored = await this.#reports.all();
    return new Map(stored.entries().map(([nodeId, report]) => [nodeId, upgradeStorage(report)]));
  }

  saveOrder(nodeId: number, order: WipeState): Promise<void> {
    return this.#orders.save(nodeId, order);
  }

  removeOrder(nodeId: number): Promise<void> {
    return this.#orders.saveAll([[nodeId, undefined]]);
  }

  orders(): Promise<Map<number, WipeState>> {
    return this.#orders.all();
  }
}
