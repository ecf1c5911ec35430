import type { Role } from "../model/access.ts";
import type { ApiToken } from "../model/responses/tokens.ts";
import type { Database } from "./database.ts";
import { insertInto } from "./statements.ts";

/** `digest` is the SHA-256 of the secret, in hexadecimal. The secret itself is never stored. */
export type StoredToken = ApiToken & { digest: string };

const addToken = insertInto("api_tokens", [
  "name",
  "digest",
  "role",
  "created_at_ms",
  "created_by",
  "expires_at_ms",
]);

/** Stores API tokens. Lookups use an in-memory copy, which is updated after each database write. */
export class TokenStore {
  readonly #database: Database;
  readonly #byDigest = new Map<string, StoredToken>();

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<void> {
    for (const row of await this.#database.db.selectFrom("api_tokens").selectAll().execute()) {
      this.#byDigest.set(row.digest, {
        name: row.name,
        digest: row.digest,
        role: row.role as Role,
        createdAtMs: row.created_at_ms,
        createdBy: row.created_by,
        expiresAtMs: row.expires_at_ms,
        ...(row.last_used_at_ms === null ? {} : { lastUsedAtMs: row.last_used_at_ms }),
      });
    }
  }

  all(): StoredToken[] {
    return [...this.#byDigest.values()];
  }

  byDigest(digest: string): StoredToken | undefined {
    return this.#byDigest.get(digest);
  }

  async add(token: StoredToken): Promise<void> {
    const { name, digest, role, createdAtMs, createdBy, expiresAtMs } = token;
    await this.#database.write([
      { sql: addToken, rows: [[name, digest, role, createdAtMs, createdBy, expiresAtMs]] },
    ]);
    this.#byDigest.set(digest, token);
  }

  async remove({ digest }: StoredToken): Promise<void> {
    await this.#database.write([{ sql: "delete from api_tokens where digest = ?", rows: [[digest]] }]);
    this.#byDigest.delete(digest);
  }

  /** Records when the token was last used. The in-memory copy may be updated before the database, because this time is only displayed. */
  async markUsed(token: StoredToken, atMs: number): Promise<void> {
    token.lastUsedAtMs = atMs;
    await this.#database.write([
      { sql: "update api_tokens set last_used_at_ms = ? where digest = ?", rows: [[atMs, token.digest]] },
    ]);
  }
}
