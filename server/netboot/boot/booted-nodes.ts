import type { ClusterNode } from "../../state/model/node.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";

/** Records which nodes have ever received their secrets. Discovery needs that, because the record outlasts a node's boot history. */
export class BootedNodes {
  readonly #table: NodeTable<"tls">;

  constructor(nodeTables: NodeTables) {
    this.#table = nodeTables.declare("node_exchanges", { keptOnRemoval: "session" });
  }

  has({ id }: ClusterNode): boolean {
    return this.#table.has(id);
  }

  /** The record is on disk when the promise resolves. */
  async add(node: ClusterNode): Promise<void> {
    if (!this.has(node)) await this.#table.save([[node.id, "tls"]]);
  }
}
