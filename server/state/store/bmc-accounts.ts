import pLimit from "p-limit";
import type { ClusterNode } from "../model/node.ts";
import type { NodeTable } from "./node-table.ts";
import type { NodeTables } from "./node-tables.ts";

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
  readonly #accounts: NodeTable<BmcAccount, string>;
  readonly #oneAtATime = pLimit(1);

  constructor(nodeTables: NodeTables) {
    // The head must still be able to power on a machine that returns.
    this.#accounts = nodeTables.declareByMachine("bmc_accounts", { isRevocable: false });
  }

  of({ machineId }: ClusterNode): BmcAccount {
    return this.#accounts.get(machineId) ?? {};
  }

  /** Changes some fields of these nodes' accounts. The change takes effect only when it is on disk. */
  update(nodes: readonly ClusterNode[], fields: BmcAccount): Promise<void> {
    return this.#oneAtATime(() =>
      this.#accounts.save(nodes.map((node) => [node.machineId, { ...this.of(node), ...fields }])),
    );
  }
}
