import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { Kysely } from "kysely";
import { pagesOf } from "../../../../server/state/store/pages.ts";
import { sqliteDialect } from "../../../../server/state/store/sqlite-dialect.ts";

test("every row is read once, in either direction and with any page size", async (t) => {
  const raw = new DatabaseSync(":memory:");
  raw.exec("create table rows (id integer primary key); insert into rows values (1), (2), (5), (9)");
  const db = new Kysely<{ rows: { id: number } }>({ dialect: sqliteDialect(raw) });
  t.after(() => db.destroy());
  const query = db.selectFrom("rows").selectAll();
  const idsOf = async (pages: AsyncIterable<{ id: number }[]>): Promise<number[]> =>
    (await Array.fromAsync(pages)).flat().map(({ id }) => id);
  for (const size of [1, 2, 3, 4, 5]) {
    const up = pagesOf("id", (last) => query.where("id", ">", last).orderBy("id"), { size });
    assert.deepEqual(await idsOf(up), [1, 2, 5, 9]);
    const down = pagesOf("id", (last) => query.where("id", "<", last).orderBy("id", "desc"), {
      size,
      start: 9,
    });
    assert.deepEqual(await idsOf(down), [5, 2, 1]);
  }
});
