import type { NodeSecret } from "../model/node-secret.ts";
import type { Database } from "./database.ts";
import { pagesOf } from "./pages.ts";
import { insertInto, onConflict, type SqlValue } from "./statements.ts";
import type { Tables } from "./tables.ts";

// The columns that `saveSecret` writes. Its SQL selects the ID from `nodes`, so that nothing is inserted for a removed node.
const secretColumns = ["boot_nonce", "spent_on", "credential_digest"] as const;
const saveSecret = `insert into node_secrets (node_id, ${secretColumns.join(", ")}) select id, ?, ?, ? from nodes where id = ? ${onConflict("node_id", secretColumns)}`;
const keepSetting = `${insertInto("settings", ["key", "value"])} on conflict (key) do nothing`;

/** Stores whether each node's one-time boot token has been used, and the hash of the credential that the node got for it. */
export class SecretStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<NodeSecret[]> {
    const secrets: NodeSecret[] = [];
    const query = this.#database.db.selectFrom("node_secrets").selectAll().orderBy("node_id");
    for await (const rows of pagesOf("node_id", (last) => query.where("node_id", ">", last)))
      secrets.push(...rows.map(secretFromRow));
    return secrets;
  }

  /** Saves the secrets in one transaction. Nodes that no longer exist are skipped. */
  async save(secrets: readonly NodeSecret[]): Promise<void> {
    await this.#database.write([{ sql: saveSecret, rows: secrets.map(secretRow) }]);
  }

  /** Returns the head's key, from which boot tokens are derived. Stores the result of `make` if there is no key yet. */
  async headKey(make: () => string): Promise<string> {
    const stored = this.#database.db.selectFrom("settings").select("value").where("key", "=", "head-key");
    if ((await stored.executeTakeFirst()) === undefined)
      await this.#database.write([{ sql: keepSetting, rows: [["head-key", make()]] }]);
    return (await stored.executeTakeFirstOrThrow()).value;
  }
}

function secretRow({ nodeId, bootNonce, spentOn, credentialDigest }: NodeSecret): SqlValue[] {
  return [bootNonce, spentOn ?? null, credentialDigest ?? null, nodeId];
}

function secretFromRow(row: Tables["node_secrets"]): NodeSecret {
  return {
    nodeId: row.node_id,
    bootNonce: row.boot_nonce,
    ...(row.spent_on === null ? {} : { spentOn: row.spent_on }),
    ...(row.credential_digest === null ? {} : { credentialDigest: row.credential_digest }),
  };
}
