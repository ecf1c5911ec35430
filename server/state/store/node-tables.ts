import type { ClusterNode } from "../model/node.ts";
import type { Database } from "./database.ts";
import { NodeTable, type TableOptions } from "./node-table.ts";

/**
 * What happens to a record when its node is removed:
 *
 * - `machine`: It describes the machine, and returns whenever that is added again.
 * - `session`: It describes the running system, and returns only with a rollback. It ends with the removal's entry in the history.
 * - `secret`: Like `session`, but it is stored apart, because a bug report may show the other two.
 * - `nothing`: It is deleted. An old order could otherwise erase data long after it was given.
 */
export type KeptOnRemoval = "machine" | "session" | "secret" | "nothing";

type NodeOptions<Value> = TableOptions<Value> & {
  keptOnRemoval: KeptOnRemoval;
  /** An SQL expression for the part of `value` that is kept. The default is all of it. */
  keptPart?: string;
  /** Runs when a node has been removed. */
  onRemoval?: (nodeId: number) => void;
  /** Runs when a removed machine has returned, after every table has got its kept record back. */
  onReturn?: (node: ClusterNode, record: Value | undefined) => void;
};

/** `isRevocable` is true if a machine that returns without its former host key loses its record. */
type MachineOptions = { isRevocable: boolean };

type Declarations = {
  byNode: { table: NodeTable<unknown>; options: NodeOptions<unknown> }[];
  byMachine: { table: NodeTable<unknown, string>; options: MachineOptions }[];
};

/** Loads, flushes, prunes, restores and closes every table of per-node records that a feature has declared. */
export class NodeTables {
  readonly declared: Declarations = { byNode: [], byMachine: [] };
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Declares a table with the columns `node_id` and `value`. Call it before `load`, whatever the configuration is. */
  declare<Value>(name: string, options: NodeOptions<Value>): NodeTable<Value> {
    const table = new NodeTable<Value>(this.#database, name, "node_id", options);
    this.declared.byNode.push({ table, options } as Declarations["byNode"][number]);
    return table;
  }

  /** Declares a table with the columns `id`, `machine_id` and `value`. Its records stay in it when their nodes are removed. */
  declareByMachine<Value>(name: string, options: MachineOptions): NodeTable<Value, string> {
    const table = new NodeTable<Value, string>(this.#database, name, "machine_id", {});
    this.declared.byMachine.push({ table, options } as Declarations["byMachine"][number]);
    return table;
  }

  async load(): Promise<void> {
    for (const { table } of [...this.declared.byNode, ...this.declared.byMachine]) await table.load();
  }

  async flush(): Promise<void> {
    for (const { table } of this.declared.byNode) await table.flush();
  }

  /** Drops the records of removed nodes from memory. The database has deleted their rows with them. */
  prune(removedIds: readonly number[]): void {
    for (const { table, options } of this.declared.byNode)
      for (const nodeId of removedIds) {
        table.setInMemory(nodeId, undefined);
        options.onRemoval?.(nodeId);
      }
  }

  /** Puts the kept records of a returning node into effect. `kept` has them by table name, and they are on disk already. */
  restore(node: ClusterNode, kept: Readonly<Record<string, unknown>>, isRevoked: boolean): void {
    const { byNode, byMachine } = this.declared;
    for (const { table, options } of byNode)
      table.setInMemory(node.id, options.isCached === false ? undefined : kept[table.name]);
    for (const { table, options } of byMachine)
      if (isRevoked && options.isRevocable) table.setInMemory(node.machineId, undefined);
    for (const { table, options } of byNode) options.onReturn?.(node, kept[table.name]);
  }

  async close(): Promise<void> {
    for (const { table } of this.declared.byNode) await table.close();
  }
}
