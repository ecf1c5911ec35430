import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { flushSync, listOrEmpty } from "../../base/os/files.ts";
import type { Role } from "../model/access.ts";
import type { ApiToken } from "../model/responses/tokens.ts";
import type { Database } from "./database.ts";
import { insertInto } from "./statements.ts";

/** `digest` is the SHA-256 of the secret, in hexadecimal. The secret itself is never stored. */
export type StoredToken = ApiToken & {
  digest: string;
  /** Set once the head has seen the token expire. Setting the clock back does not undo that. */
  hasExpired?: true;
};

/** How a token has ended. */
type Ending = "removed" | "expired";

/** Precedes the stored digest of an expired token, so that no secret matches it any more. */
const expiredPrefix = "expired:";

const endings: Readonly<Record<Ending, string>> = {
  removed: `delete from api_tokens where replace(digest, '${expiredPrefix}', '') = ?`,
  expired: `update api_tokens set digest = '${expiredPrefix}' || digest where digest = ?`,
};

/** The name of an empty file that records an ending while the database cannot. It needs no data block, so a full disk takes it. */
const markerName = /^token-([0-9a-f]{64})\.(removed|expired)$/;

const addToken = insertInto("api_tokens", [
  "name",
  "digest",
  "role",
  "created_at_ms",
  "created_by",
  "expires_at_ms",
]);

/** Stores API tokens. Lookups read a copy in memory, in which a token ends even if the database cannot be written. */
export class TokenStore {
  readonly #database: Database;
  readonly #byDigest = new Map<string, StoredToken>();
  /** The endings that the database lacks, by the path of their marker. */
  readonly #unsaved = new Map<string, { digest: string; ending: Ending }>();

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<void> {
    for (const row of await this.#database.db.selectFrom("api_tokens").selectAll().execute()) {
      const digest = row.digest.replace(expiredPrefix, "");
      this.#byDigest.set(digest, {
        name: row.name,
        digest,
        ...(digest === row.digest ? {} : { hasExpired: true }),
        role: row.role as Role,
        createdAtMs: row.created_at_ms,
        createdBy: row.created_by,
        expiresAtMs: row.expires_at_ms,
        ...(row.last_used_at_ms === null ? {} : { lastUsedAtMs: row.last_used_at_ms }),
      });
    }
    for (const name of listOrEmpty(dirname(this.#database.file))) {
      const [, digest, ending] = markerName.exec(name) ?? [];
      if (digest !== undefined) this.#endInMemory(digest, ending as Ending);
    }
    await this.saveEndings().catch(() => undefined);
  }

  all(): StoredToken[] {
    return [...this.#byDigest.values()];
  }

  byDigest(digest: string): StoredToken | undefined {
    return this.#byDigest.get(digest);
  }

  async add(token: StoredToken): Promise<void> {
    const { name, digest, role, createdAtMs, createdBy, expiresAtMs } = token;
    // A removed token may still hold the name.
    await this.saveEndings();
    await this.#database.write([
      { sql: addToken, rows: [[name, digest, role, createdAtMs, createdBy, expiresAtMs]] },
    ]);
    this.#byDigest.set(digest, token);
  }

  /** Ends a token in memory at once, and then on disk. @throws the database's error if the ending would not survive a restart */
  async end({ digest }: StoredToken, ending: Ending): Promise<void> {
    const marker = this.#endInMemory(digest, ending);
    try {
      await this.saveEndings();
    } catch (error) {
      // The other head would not see a marker.
      if (this.#database.isReplicated) throw error;
      try {
        writeFileSync(marker, "", { mode: 0o600 });
        flushSync(dirname(marker));
      } catch {
        throw error;
      }
    }
  }

  /** Writes the endings that the database lacks, and deletes their markers. */
  async saveEndings(): Promise<void> {
    const unsaved = [...this.#unsaved];
    if (unsaved.length === 0) return;
    await this.#database.write(
      unsaved.map(([, { digest, ending }]) => ({ sql: endings[ending], rows: [[digest]] })),
    );
    for (const [marker] of unsaved) {
      this.#unsaved.delete(marker);
      rmSync(marker, { force: true });
    }
  }

  /** Returns the path of the ending's marker. */
  #endInMemory(digest: string, ending: Ending): string {
    const token = this.#byDigest.get(digest);
    if (ending === "removed") this.#byDigest.delete(digest);
    else if (token !== undefined) token.hasExpired = true;
    const marker = join(dirname(this.#database.file), `token-${digest}.${ending}`);
    this.#unsaved.set(marker, { digest, ending });
    return marker;
  }

  /** Records when the token was last used. The in-memory copy may be updated before the database, because this time is only displayed. */
  async markUsed(token: StoredToken, atMs: number): Promise<void> {
    token.lastUsedAtMs = atMs;
    await this.#database.write([
      { sql: "update api_tokens set last_used_at_ms = ? where digest = ?", rows: [[atMs, token.digest]] },
    ]);
  }
}
