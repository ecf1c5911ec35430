import assert from "node:assert/strict";
import { test } from "node:test";
import { openDatabase } from "../../../../server/state/store/database.ts";
import { JobRulesTable } from "../../../../server/state/store/job-rules-table.ts";
import { NodeTables } from "../../../../server/state/store/node-tables.ts";
import type { JobRules } from "../../../../server/state/model/job-rules.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const blocked = (): JobRules => ({ blocked: true });

/** Opens the database and loads the rules, as the head does at startup. */
async function table(state: string) {
  const database = await openDatabase(state);
  const nodeTables = new NodeTables(database);
  const rules = new JobRulesTable(nodeTables);
  await nodeTables.load();
  return { rules, database };
}

test("rules survive a restart and are deleted with their node", async (t) => {
  const state = temporaryDirectory(t);
  const first = await openInventory(state);
  await first.inventory.addNodes({ range: "n[1-3]", ip: "10.0.1.11+" });
  const ids = first.directory.nodes().map(({ id }) => id);
  await first.database.close();

  const before = await table(state);
  assert.deepEqual([...(await before.rules.change(ids, blocked))], ids);
  await before.rules.change(ids.slice(1, 2), () => ({ limit: 2 }));
  await before.rules.change(ids.slice(2), () => ({}));
  assert.equal(before.rules.revision(), 3);
  await before.database.close();

  const again = await openInventory(state);
  await again.inventory.removeNodes({ range: "n1" });
  await again.database.close();

  const after = await table(state);
  assert.deepEqual(ids.map(after.rules.of), [{}, { limit: 2 }, {}]);
  await after.database.close();
});

test("a failed write and a dry run leave the rules unchanged", async (t) => {
  const { inventory, database, nodeTables } = await openInventory(temporaryDirectory(t));
  t.after(database.close);
  await inventory.addNodes({ range: "n[1-2]", ip: "10.0.1.11+" });
  const rules = new JobRulesTable(nodeTables);
  const rows = () => database.db.selectFrom("job_rules").select("value").orderBy("node_id").execute();
  const write = t.mock.method(database, "write", () => Promise.reject(new Error("no space left")));
  await assert.rejects(rules.change([1], blocked), /no space/);
  assert.deepEqual([rules.of(1), rules.revision()], [{}, 0]);
  write.mock.restore();
  assert.deepEqual([...(await rules.change([1, 2], blocked, { dryRun: true }))], [1, 2]);
  assert.deepEqual([rules.of(1), (await rows()).length, rules.revision()], [{}, 0, 0]);
  await Promise.all([
    rules.change([1, 2], blocked),
    rules.change([1], (before) => ({ ...before, limit: 1 })),
  ]);
  assert.deepEqual(
    [rules.of(1), JSON.parse((await rows())[0].value)],
    [
      { blocked: true, limit: 1 },
      { blocked: true, limit: 1 },
    ],
  );
  assert.deepEqual([...(await rules.change([2], (before) => before))], []);
});
