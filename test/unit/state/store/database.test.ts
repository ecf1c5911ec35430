import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, readdirSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openDatabase } from "../../../../server/state/store/database.ts";
import { databaseFile } from "../../../../server/state/store/state-files.ts";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("only the owner can access the database and its backups", async (t) => {
  const state = temporaryDirectory(t);
  const database = await openDatabase(state);
  t.after(() => database.close());
  await database.backup(0);
  assert.equal(statSync(databaseFile(state)).mode & 0o777, 0o600);
  for (const name of readdirSync(join(state, "backups")))
    assert.equal(statSync(join(state, "backups", name)).mode & 0o077, 0);
});

test("only the newest fourteen backups are kept", async (t) => {
  const state = temporaryDirectory(t);
  const database = await openDatabase(state);
  t.after(() => database.close());
  for (let day = 0; day < 17; day += 1) await database.backup(day * 86_400_000);
  const names = readdirSync(join(state, "backups")).toSorted();
  assert.equal(names.length, 14);
  assert.match(names[0] ?? "", /1970-01-04/);
});

test("writes continue during a backup, and the backup is valid and complete", async (t) => {
  const state = temporaryDirectory(t);
  const { inventory, database } = await openInventory(state);
  await inventory.addNodes({ range: "n[1-150]" });
  const backup = database.backup(0);
  for (let n = 1; n < 100; n += 1) await inventory.setNodes({ range: `n${n}`, kernelArguments: [`n=${n}`] });
  await backup;
  await database.close();
  const [name] = readdirSync(join(state, "backups"));
  assert.deepEqual(readdirSync(join(state, "backups")), [name]);
  const copy = temporaryDirectory(t);
  copyFileSync(join(state, "backups", name ?? ""), databaseFile(copy));
  const restored = await openInventory(copy);
  t.after(() => restored.database.close());
  assert.equal(restored.directory.nodes().length, 150);
});

test("an unfinished backup left by a killed head is deleted by the next backup", async (t) => {
  const state = temporaryDirectory(t);
  const database = await openDatabase(state);
  t.after(() => database.close());
  const left = join(state, "backups", "provision-1969-01-01T00-00-00-000Z.db.unfinished");
  writeFileSync(left, "half");
  await database.backup(0);
  assert.deepEqual(readdirSync(join(state, "backups")), ["provision-1970-01-01T00-00-00-000Z.db"]);
});

test("a second process cannot open the database, and the error names the first process", async (t) => {
  const state = temporaryDirectory(t);
  const database = await openDatabase(state);
  t.after(() => database.close());
  const script = `import { openDatabase } from ${JSON.stringify(join(import.meta.dirname, "../../../../server/state/store/database.ts"))};
    try { await openDatabase(${JSON.stringify(state)}); console.log("opened"); } catch (error) { console.log(error.code, error.message); }`;
  const said = execFileSync(process.execPath, ["--input-type=module", "-e", script], { encoding: "utf8" });
  assert.match(said, new RegExp(`^unavailable .*in use by process ${process.pid}`));
});

test("a damaged database is refused, and a backup that is copied into its place opens", async (t) => {
  const state = temporaryDirectory(t);
  const { inventory, database } = await openInventory(state);
  await inventory.addNodes({ range: "n1" });
  const backup = await database.backup(Date.now());
  await database.close();
  writeFileSync(databaseFile(state), "this is no database, and long enough to be taken for one".repeat(100));
  await assert.rejects(openDatabase(state), (error) => {
    assert.ok(error instanceof AppError);
    assert.equal(error.code, "environment");
    assert.match(error.message, /damaged/);
    assert.match(error.hint ?? "", /provision restore/);
    copyFileSync(backup, databaseFile(state));
    return true;
  });
  const restored = await openInventory(state);
  t.after(() => restored.database.close());
  assert.equal(restored.directory.byName("n1")?.name, "n1");
});

test("a database truncated to half its size is reported as damaged", async (t) => {
  const state = temporaryDirectory(t);
  const { inventory, database } = await openInventory(state);
  for (let batch = 0; batch < 5; batch += 1) await inventory.addNodes({ range: `b${batch}n[1-30]` });
  await database.close();
  truncateSync(databaseFile(state), Math.floor(statSync(databaseFile(state)).size / 2 / 4096) * 4096);
  await assert.rejects(
    openDatabase(state),
    (error) => error instanceof AppError && error.code === "environment" && /damaged/.test(error.message),
  );
});
