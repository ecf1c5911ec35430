import pLimit from "p-limit";
import { bmcAccountName } from "../../../common/tasks.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import type { Directory } from "../model/directory.ts";
import type { ClusterNode } from "../model/node.ts";
import { type Bmc, bmcOf } from "../model/settings/bmc.ts";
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
  /** The address that the node has confirmed last, or that the BMC had when its machine lost the setting `bmc.address`. */
  address?: string | undefined;
  /** The machines that have left this node or come to it. Of two records with one identifier, the one with the higher `sequence` counts. */
  formerMachines?: readonly StoredMachine[] | undefined;
};

/** The last BMC address of a machine, and the name of its last node. With `isUnmanaged`, no other machine has taken over that address. */
export type FormerMachine = {
  identifiers: readonly string[];
  name: string;
  address: string;
  isUnmanaged?: true;
};

type StoredMachine = FormerMachine & { sequence: number };

/** Holds the accounts that the head has created on BMCs, and the addresses that the inventory does not have. */
export class BmcAccounts {
  readonly #accounts: NodeTable<BmcAccount, string>;
  readonly #oneAtATime = pLimit(1);
  #revision = 0;
  readonly #byIdentifier = reconcile({
    inputs: () => [this.#revision, this.#accounts.all().size],
    run: (): ReadonlyMap<string, StoredMachine> => {
      const machines = [...this.#accounts.all().values()].flatMap(
        ({ formerMachines = [] }) => formerMachines,
      );
      machines.sort((left, right) => left.sequence - right.sequence);
      return new Map(machines.flatMap((machine) => machine.identifiers.map((each) => [each, machine])));
    },
  });

  constructor(nodeTables: NodeTables) {
    // The head must still be able to power on a machine that returns.
    this.#accounts = nodeTables.declareByMachine("bmc_accounts", { isRevocable: false });
  }

  of({ machineId }: ClusterNode): BmcAccount {
    return this.#accounts.get(machineId) ?? {};
  }

  /**
   * Returns a node's `bmc` setting as the head uses it. With `configure`, that has the head's own account, and the former address
   * until the node confirms a new one. Without `configure`, a password in the setting wins.
   */
  bmcOf(node: ClusterNode, directory: Directory): Bmc {
    const bmc = bmcOf(node, directory);
    if (bmc.driver !== "ipmi" && bmc.driver !== "redfish") return bmc;
    const { password } = this.of(node);
    const isConfigured = bmc.configure === true && bmc.address !== undefined;
    const address = isConfigured ? this.lastAddressOf(node.machineId) : undefined;
    const isWanted = bmc.configure === true || bmc.password === undefined;
    return {
      ...bmc,
      ...(address !== undefined && { address }),
      ...(password !== undefined && isWanted && { user: bmcAccountName, password }),
    };
  }

  /** Returns the address at which power commands contact a node's BMC. They contact none that still waits for its setup. */
  addressOf(node: ClusterNode, directory: Directory): string | undefined {
    const { driver, address, configure, password } = this.bmcOf(node, directory);
    const awaitsSetup = configure === true && (password ?? this.lastAddressOf(node.machineId)) === undefined;
    return driver === "wol" || awaitsSetup ? undefined : address;
  }

  lastAddressOf(machineId: string): string | undefined {
    return lastAddressOf(this.#accounts.get(machineId) ?? {});
  }

  /** Returns pairs of a machine ID and its last address. */
  lastAddresses(): (readonly [string, string | undefined])[] {
    return Array.from(this.#accounts.all(), ([id, account]) => [id, lastAddressOf(account)]);
  }

  /** Returns the record of the machine with one of these identifiers. The first identifier that has one decides. */
  formerMachine(identifiers: readonly string[]): FormerMachine | undefined {
    return identifiers.map((identifier) => this.#byIdentifier().get(identifier)).find(Boolean);
  }

  formerMachines(): FormerMachine[] {
    return [...new Set(this.#byIdentifier().values())];
  }

  /** Stores each record with the account of its node. It replaces the earlier records of that machine. */
  async rememberMachines(entries: readonly (readonly [ClusterNode, FormerMachine])[]): Promise<void> {
    if (entries.length === 0) return;
    const current = new Set(this.#byIdentifier().values());
    const last = current.values().reduce((highest, { sequence }) => Math.max(highest, sequence), 0);
    const lists = new Map<string, readonly [ClusterNode, { formerMachines: StoredMachine[] }]>();
    for (const [index, [node, machine]] of entries.entries()) {
      const kept = (this.of(node).formerMachines ?? []).filter((each) => current.has(each));
      const [, { formerMachines }] = lists.getOrInsert(node.machineId, [node, { formerMachines: kept }]);
      formerMachines.push({ ...machine, sequence: last + 1 + index });
    }
    await this.#save([...lists.values()]);
  }

  /** This number changes with every update, so results can be cached by it. */
  get revision(): number {
    return this.#revision;
  }

  /** Changes some fields of these nodes' accounts. The change takes effect only when it is on disk. */
  update(nodes: readonly ClusterNode[], fields: BmcAccount): Promise<void> {
    return this.#save(nodes.map((node) => [node, fields]));
  }

  /** Replaces the last addresses of machines. A finished setup no longer counts if it was for another address. */
  async setAddresses(entries: readonly (readonly [ClusterNode, string | undefined])[]): Promise<void> {
    const changed = entries.filter(([node, address]) => this.lastAddressOf(node.machineId) !== address);
    if (changed.length === 0) return;
    await this.#save(
      changed.map(([node, address]) => [node, { address, applied: undefined, verified: undefined }]),
    );
  }

  #save(entries: readonly (readonly [ClusterNode, BmcAccount])[]): Promise<void> {
    return this.#oneAtATime(async () => {
      await this.#accounts.save(
        entries.map(([node, fields]) => [
          node.machineId,
          { ...this.of(node), address: this.lastAddressOf(node.machineId), ...fields },
        ]),
      );
      this.#revision += 1;
    });
  }
}

/** A configuration that the node has confirmed begins with its plan. `address` takes over while there is none. */
function lastAddressOf({ applied, verified, address }: BmcAccount): string | undefined {
  const [plan] = JSON.parse(applied ?? verified ?? "[]") as [{ address: string }?];
  return plan?.address ?? address;
}
