import type { Database } from "./database.ts";
import { upsertInto } from "./statements.ts";

const prefix = "disk-owner/";

/**
 * Stores the machine ID under which a node marks its disks, if that is not its own. Two machine IDs only ever exchange their values, so no
 * two nodes have the same one, whichever nodes are added or come back later.
 */
export class DiskOwners {
  readonly #database: Database;
  readonly #owners = new Map<string, string>();

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<void> {
    const query = this.#database.db.selectFrom("settings").selectAll().where("key", "like", `${prefix}%`);
    for (const { key, value } of await query.execute())
      this.#owners.set(
        key.slice(prefix.length),
        (this.#database.parse(value) as { machineId: string }).machineId,
      );
  }

  /** Returns the owner that the disks of this machine name. */
  of(machineId: string): string {
    return this.#owners.get(machineId) ?? machineId;
  }

  /** Returns the machine whose disks name this owner. */
  holderOf(owner: string): string {
    return this.#owners.entries().find(([, each]) => each === owner)?.[0] ?? owner;
  }

  /** Gives a machine the disks of an owner. The former holder gets the machine's. Calls must not overlap. */
  async assign(machineId: string, owner: string): Promise<void> {
    const changes = [
      [this.holderOf(owner), this.of(machineId)],
      [machineId, owner],
    ] as const;
    const rows = changes.map(([id, value]) => [prefix + id, JSON.stringify({ machineId: value })]);
    await this.#database.write([{ sql: upsertInto("settings", "key", ["value"]), rows }]);
    for (const [id, value] of changes) this.#owners.set(id, value);
  }
}
