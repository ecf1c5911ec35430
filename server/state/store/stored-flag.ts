import type { Database } from "./database.ts";
import { upsertInto } from "./statements.ts";

/** Returns a row of `settings` that holds JSON. */
export function storedValue<Value>(
  database: Database,
  key: string,
): { load: () => Promise<Value | undefined>; save: (value: Value) => Promise<void> } {
  return {
    load: async () => {
      const row = await database.db
        .selectFrom("settings")
        .select("value")
        .where("key", "=", key)
        .executeTakeFirst();
      return row && (database.parse(row.value) as Value);
    },
    save: async (value) => {
      await database.write([
        { sql: upsertInto("settings", "key", ["value"]), rows: [[key, JSON.stringify(value)]] },
      ]);
    },
  };
}

/** Returns a row of `settings` that only records that something has happened. */
export function storedFlag(
  database: Database,
  key: string,
): { load: () => Promise<boolean>; save: () => Promise<void> } {
  const row = storedValue<true>(database, key);
  return { load: async () => (await row.load()) !== undefined, save: () => row.save(true) };
}
