import assert from "node:assert/strict";
import { test } from "node:test";
import { withoutPlainBoot } from "../../../../server/state/store/migrations/0031-plain-boot-setting.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { sql } from "kysely";

test("stored values of allowPlainBoot are removed, and a rollback across them works", async (t) => {
  const { core, run } = await serveHead(t);
  await run("add-group", "old", "--setting", "root=ram");
  await run(
    "add-node",
    "n1",
    "--group",
    "old",
    "--setting",
    "root=ram",
    "--setting",
    "variables.allowPlainBoot=x",
  );
  await run("set-group", "old", "--setting", "timezone=UTC");
  await run("set-node", "n1", "--setting", "timezone=UTC");
  const { db } = core.database;
  const columns = { nodes: "settings", groups: "settings", history: "before" };
  for (const [table, column] of Object.entries(columns))
    await sql
      .raw(`update ${table} set ${column} = replace(${column}, '"root":"ram"', '"allowPlainBoot":true')`)
      .execute(db);

  await withoutPlainBoot(true).up(db);
  const stored = async (table: "nodes" | "groups", name: string): Promise<unknown> =>
    JSON.parse(
      (await db.selectFrom(table).select("settings").where("name", "=", name).executeTakeFirstOrThrow())
        .settings,
    );
  const variables = { allowPlainBoot: "x" };
  assert.deepEqual(await stored("groups", "old"), { timezone: "UTC" });
  assert.deepEqual(await stored("nodes", "n1"), { timezone: "UTC", variables });
  await run("rollback", "2");
  assert.equal(core.directory.group("old")?.settings, undefined);
  assert.deepEqual(core.directory.byName("n1")?.settings, { variables });
});

test("a cluster file with allowPlainBoot applies without it", async (t) => {
  const { core, run, write } = await serveHead(t);
  const text = `version: 1
groups: { old: { settings: { allowPlainBoot: true } } }
nodes: { n1: { ip: 10.9.0.11, settings: { allowPlainBoot: false, root: ram } } }
`;
  await run("apply", write("cluster.yaml", text), "--yes");
  assert.equal(core.directory.group("old")?.settings, undefined);
  assert.deepEqual(core.directory.byName("n1")?.settings, { root: "ram" });
});
