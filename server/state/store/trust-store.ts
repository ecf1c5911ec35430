import { type Authority, type KeptKeys, type MemberBinding, standbyNodeId } from "../model/trust.ts";
import type { Database } from "./database.ts";
import type { NodeTable } from "./node-table.ts";
import type { NodeTables } from "./node-tables.ts";
import { insertInto, onConflict } from "./statements.ts";

const keepSetting = `${insertInto("settings", ["key", "value"])} on conflict (key) do nothing`;
const saveSetting = `${insertInto("settings", ["key", "value"])} ${onConflict("key", ["value"])}`;

/** The name of the row in `settings` that holds the public key of the head's certificate. The head has no row in `nodes`. */
const headSetting = "cluster-head";
const standbySetting = "cluster-standby";

/** Stores the cluster's CA, the gossip keys and each member's certified key. Writes are on disk when their promise resolves. */
export class TrustStore {
  readonly #database: Database;
  readonly #bindings: NodeTable<MemberBinding>;

  /** `onReturn` receives the binding of a node that has returned with its former ID. */
  constructor(database: Database, nodeTables: NodeTables, onReturn?: (binding: MemberBinding) => void) {
    this.#database = database;
    this.#bindings = nodeTables.declare("member_keys", {
      keptOnRemoval: "secret",
      onReturn: (_node, binding) => binding && onReturn?.(binding),
    });
  }

  /** Returns the certificate authority. If there is none yet, creates it with `make` and stores it. */
  async authority(make: () => Authority): Promise<Authority> {
    const kept = await this.#setting<Authority>("cluster-authority");
    if (kept !== undefined) return kept;
    const made = make();
    await this.#database.write([{ sql: keepSetting, rows: [["cluster-authority", JSON.stringify(made)]] }]);
    return made;
  }

  async saveAuthority(authority: Authority): Promise<void> {
    await this.#save("cluster-authority", authority);
  }

  keys(): Promise<KeptKeys | undefined> {
    return this.#setting("cluster-keys");
  }

  async saveKeys(kept: KeptKeys): Promise<void> {
    await this.#save("cluster-keys", kept);
  }

  async bindings(): Promise<MemberBinding[]> {
    const heads = await Promise.all(
      [headSetting, standbySetting].map((key) => this.#setting<MemberBinding>(key)),
    );
    return [...heads.filter((head) => head !== undefined), ...this.#bindings.all().values()];
  }

  /** Saves a member's certified public key, unless its node no longer exists. Node ID 0 is the head. */
  async saveBinding(binding: MemberBinding): Promise<void> {
    if (binding.nodeId === 0) await this.#save(headSetting, binding);
    else if (binding.nodeId === standbyNodeId) await this.#save(standbySetting, binding);
    else await this.#bindings.save([[binding.nodeId, binding]]);
  }

  /** Returns the highest boot that has been certified, also for a node that has been removed since. */
  async newestBoot(): Promise<number> {
    return (await this.#setting<{ boot: number }>("cluster-newest-boot"))?.boot ?? 0;
  }

  async saveNewestBoot(boot: number): Promise<void> {
    await this.#save("cluster-newest-boot", { boot });
  }

  async #save(key: string, value: object): Promise<void> {
    await this.#database.write([{ sql: saveSetting, rows: [[key, JSON.stringify(value)]] }]);
  }

  async #setting<T>(key: string): Promise<T | undefined> {
    const row = await this.#database.db
      .selectFrom("settings")
      .select("value")
      .where("key", "=", key)
      .executeTakeFirst();
    return row === undefined ? undefined : (this.#database.parse(row.value) as T);
  }
}
