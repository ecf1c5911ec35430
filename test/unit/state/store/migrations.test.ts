import assert from "node:assert/strict";
import { copyFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { Kysely, sql } from "kysely";
import { Migrator } from "kysely/migration";
import { databaseFile } from "../../../../server/state/store/state-files.ts";
import { LeaseLog } from "../../../../server/state/store/leases/lease-log.ts";
import { HistoryStore } from "../../../../server/state/store/history-store.ts";
import * as init from "../../../../server/state/store/migrations/0001-init.ts";
import * as largeClusters from "../../../../server/state/store/migrations/0002-large-clusters.ts";
import * as hardwareApart from "../../../../server/state/store/migrations/0003-hardware-apart.ts";
import * as identityAndOptions from "../../../../server/state/store/migrations/0004-identity-and-options.ts";
import { sqliteDialect } from "../../../../server/state/store/sqlite-dialect.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import type { Lease } from "../../../../server/state/model/node.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const upTo4 = {
  "0001-init": init,
  "0002-large-clusters": largeClusters,
  "0003-hardware-apart": hardwareApart,
  "0004-identity-and-options": identityAndOptions,
};

/** Writes a database with the schema from before the loader migration, containing one group and one node. */
async function writeFormer(state: string): Promise<void> {
  const raw = new DatabaseSync(databaseFile(state));
  const db = new Kysely<unknown>({ dialect: sqliteDialect(raw) });
  const { error } = await new Migrator({
    db,
    provider: { getMigrations: async () => upTo4 },
  }).migrateToLatest();
  assert.equal(error, undefined);
  raw.exec(`insert into groups (name, image, kernel_arguments) values ('gpu', 'debian-13', '["quiet"]');
    insert into nodes (id, name, ip, kernel_arguments, machine_id, ssh_private_key, ssh_public_key, added_at_ms)
      values (7, 'n1', '10.0.1.11', '[]', 'aa', 'private', 'ssh-ed25519 AAAA', 5);
    insert into node_ports values ('52:54:00:00:00:01', 7, 0);
    insert into node_groups values (7, 'gpu', 0);
    insert into leases values ('10.0.1.11', 'mac:52:54:00:00:00:01', '52:54:00:00:00:01', null, 'bound', 5, 6),
      ('10.0.1.200', 'id:01', '52:54:00:00:00:02', 'guest', 'released', 5, 6);`);
  await db.destroy();
}

function backupsIn(state: string): string[] {
  return readdirSync(join(state, "backups")).filter((name) => name.endsWith(".db"));
}

test("an older database is backed up, gets the new columns and keeps its data", async (t) => {
  const state = temporaryDirectory(t);
  await writeFormer(state);
  const first = await openInventory(state);
  assert.equal(first.directory.byName("n1")?.id, 7);
  assert.deepEqual(first.directory.byName("n1")?.groups, ["gpu"]);
  assert.equal("loader" in (first.directory.byName("n1") ?? {}), false);
  assert.deepEqual(first.directory.group("gpu"), {
    name: "gpu",
    image: "debian-13",
    kernelArguments: ["quiet"],
  });
  await first.inventory.setGroup({ name: "gpu", loader: "grub" });
  await first.inventory.setNodes({ range: "n1", loader: "ipxe" });
  await first.database.close();

  const [backup = "", ...more] = backupsIn(state);
  assert.deepEqual(more, []);
  const copy = new DatabaseSync(join(state, "backups", backup), { readOnly: true });
  const columns = copy.prepare("select name from pragma_table_info('nodes')").all();
  assert.equal(
    columns.some(({ name }) => name === "loader"),
    false,
  );
  assert.equal(copy.prepare("select name from nodes").get()?.["name"], "n1");
  copy.close();

  const second = await openInventory(state);
  t.after(() => second.database.close());
  assert.equal(second.directory.group("gpu")?.loader, "grub");
  assert.equal(second.directory.byName("n1")?.loader, "ipxe");
  assert.deepEqual(backupsIn(state), [backup], "nothing was to be changed any more");
});

test("an older database starts with no actions, and keeps those that are recorded later", async (t) => {
  const state = temporaryDirectory(t);
  await writeFormer(state);
  const action = { atMs: 5, user: "anna", command: "drain", summary: "drain n1" };
  const first = await openInventory(state);
  await new HistoryStore(first.database).addAction(action);
  await first.database.close();
  const second = await openInventory(state);
  t.after(() => second.database.close());
  assert.deepEqual(await new HistoryStore(second.database).actions(10), [{ ...action, sequence: 1 }]);
});

test("the backup made before a migration can itself be migrated", async (t) => {
  const [state, other] = [temporaryDirectory(t), temporaryDirectory(t)];
  await writeFormer(state);
  await (await openInventory(state)).database.close();
  copyFileSync(join(state, "backups", backupsIn(state)[0] ?? ""), databaseFile(other));
  const restored = await openInventory(other);
  t.after(() => restored.database.close());
  assert.equal(restored.directory.byName("n1")?.ip, "10.0.1.11");
});

test("creating a new database makes no backup", async (t) => {
  const state = temporaryDirectory(t);
  await (await openInventory(state)).database.close();
  assert.deepEqual(backupsIn(state), []);
});

test("leases move from an older database to the lease file, and the later expiry wins on a conflict", async (t) => {
  const state = temporaryDirectory(t);
  const leases = (): Promise<Lease[]> => new LeaseLog(state, silentLog).loadLeases();
  await writeFormer(state);
  await (await openInventory(state)).database.close();
  const [known, guest, ...more] = await leases();
  assert.deepEqual(known, {
    ip: "10.0.1.11",
    client: "mac:52:54:00:00:00:01",
    mac: "52:54:00:00:00:01",
    state: "bound",
    startedAtMs: 5,
    expiresAtMs: 6,
  });
  assert.equal(guest?.hostname, "guest");
  assert.deepEqual(more, []);

  const log = new LeaseLog(state, silentLog);
  const renewed = { ...known, expiresAtMs: 99 };
  const overtaken = { ...guest, expiresAtMs: 2 };
  await log.saveLeases([], [renewed, overtaken]);
  await log.close();
  const [backup = ""] = backupsIn(state);
  copyFileSync(join(state, "backups", backup), databaseFile(state));
  await (await openInventory(state)).database.close();
  assert.deepEqual(await leases(), [renewed, guest]);
});

test("a failed migration leaves the schema unchanged", async (t) => {
  const state = temporaryDirectory(t);
  await writeFormer(state);
  const schema = (): unknown => {
    const raw = new DatabaseSync(databaseFile(state));
    try {
      return raw.prepare("select name, sql from sqlite_schema order by name").all();
    } finally {
      raw.close();
    }
  };
  const former = schema();
  writeFileSync(join(state, "leases.log"), "of somebody else\n");
  await assert.rejects(
    openInventory(state),
    /cannot migrate the database to this version: cannot read .*leases\.log/,
  );
  assert.deepEqual(schema(), former);
  rmSync(join(state, "leases.log"));
  const { database, directory } = await openInventory(state);
  t.after(() => database.close());
  assert.equal(directory.byName("n1")?.ip, "10.0.1.11");
});

test("a migration that runs out of space reports a full disk", async () => {
  const raw = new DatabaseSync(":memory:");
  raw.exec("PRAGMA max_page_count = 100");
  const db = new Kysely<unknown>({ dialect: sqliteDialect(raw) });
  const large = {
    up: async (each: Kysely<unknown>) => {
      await sql`insert into groups (name, kernel_arguments) values ('gpu', ${"x".repeat(1_000_000)})`.execute(
        each,
      );
    },
  };
  const provider = { getMigrations: async () => ({ ...upTo4, "0005-large": large }) };
  const { error } = await new Migrator({ db, provider }).migrateToLatest();
  assert.match(String(error), /database or disk is full/);
  await db.destroy();
});
