import { type Kysely, sql } from "kysely";
import type { Migration } from "kysely/migration";
import { orUndefined } from "../../../base/lib/errors.ts";
import { beforeText, parseBefore } from "../history-text.ts";
import type { Tables } from "../tables.ts";

const key = "allowPlainBoot";

/**
 * Removes the setting `allowPlainBoot` from nodes and groups, and from the former values that a rollback restores. A damaged history
 * stays as it is, because it must not keep the head from starting.
 */
export function withoutPlainBoot(isHistoryIntact: boolean): Migration {
  return {
    up: async (db: Kysely<Tables>) => {
      await removeFromInventory(db);
      if (isHistoryIntact) await removeFromHistory(db);
    },
  };
}

async function removeFromInventory(db: Kysely<Tables>): Promise<void> {
  for (const table of ["nodes", "groups"] as const)
    await db
      .updateTable(table)
      .set({ settings: sql`json_remove(settings, ${`$.${key}`})` })
      .where("settings", "like", `%"${key}":%`)
      .execute();
}

async function removeFromHistory(db: Kysely<Tables>): Promise<void> {
  const entries = db
    .selectFrom("history")
    .select(["number", "before"])
    .where("before", "like", `%"${key}":%`);
  for (const { number, before: text } of await entries.execute()) {
    // A damaged entry must not keep the head from starting.
    const before = orUndefined(() => parseBefore(text));
    if (before === undefined) continue;
    for (const [, owner] of [...before.nodes, ...before.groups]) {
      if (owner?.settings === undefined) continue;
      Reflect.deleteProperty(owner.settings, key);
      if (Object.keys(owner.settings).length === 0) delete owner.settings;
    }
    await db
      .updateTable("history")
      .set({ before: beforeText(before) })
      .where("number", "=", number)
      .execute();
  }
}
