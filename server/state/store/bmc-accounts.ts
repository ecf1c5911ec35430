import pLimit from "p-limit";
import type { ClusterNode } from "../model/node.ts";
import type { MachineValuesStore } from "./machine-values-store.ts";

/** The head's account on one BMC. `applied` and `verified` each identify a configuration together with the machine that it is for. */
export type BmcAccount = {
  /** The head has logged in with this password. */
  password?: string | undefined;
  /** The BMC may have this password instead. It is stored before the node gets it, and stays until the head has logged in with it. */
  pending?: string | undefined;
  /** The node has confirmed that the BMC has `pending` and this configuration. */
  applied?: string | undefined;
  /** The configuration with which the head has logged in. */
  verified?: string | undefined;
  mac?: string | undefined;
};

/** Holds the accounts that the head has created on BMCs. */
export class BmcAccounts {
  readonly #store: MachineValuesStore<BmcAccount>;
  readonly #oneAtATime = pLimit(1);
  #accounts = new Map<string, BmcAccount>();

  constructor(store: MachineValuesStore<BmcAccount>) {
    this.#store = store;
  }

  async load(): Promise<void> {
    this.#accounts = await this.#store.all();
  }

  of({ machineId }: ClusterNode): BmcAccount {
    return this.#accounts.get(machineId) ?? {};
  }

  /** Changes some fields of these nodes' accounts. The change takes effect only when it is on disk. */
  update(nodes: readonly ClusterNode[], fields: BmcAccount): Promise<void> {
    return this.#oneAtATime(async () => {
      const values = nodes.map((node) => [node.machineId, { ...this.of(node), ...fields }] as const);
      await this.#store.saveAll(values);
      for (const [machineId, account] of values) this.#accounts.set(machineId, account);
    });
  }
}
