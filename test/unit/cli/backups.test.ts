import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test, type TestContext } from "node:test";
import type { RestoreResult } from "../../../server/cli/commands/backups/restore-head.ts";
import { copyTo } from "../../../server/state/store/backups/copy.ts";
import type { Backup } from "../../../server/state/store/backups/inspect.ts";
import { editDatabase, type OfflineHead, offlineHead } from "../../support/head/offline-head.ts";
import { fakeHead } from "./fake-head.ts";
import { provisionOrThrow } from "./in-process.ts";

/** Returns a head with the nodes n1 and n2, and a backup that has only n1. */
async function backedUp(t: TestContext): Promise<{ head: OfflineHead; file: string }> {
  const head = offlineHead(t);
  await head.run("add-node", "n1");
  const { file } = await head.json<{ file: string }>("backup");
  await head.run("add-node", "n2");
  return { head, file };
}

async function listed(head: OfflineHead, ...source: string[]): Promise<Backup[]> {
  return (await head.json<{ backups: Backup[] }>("list-backups", ...source)).backups;
}

test("restore keeps the database that it replaces, which can be restored in turn", async (t) => {
  const { head, file } = await backedUp(t);
  const leases = head.write("state/leases.log", "provision leases 1\n");
  const { backup, replaced = "" } = await head.json<RestoreResult>("restore");
  assert.deepEqual([backup.file, backup.nodes, backup.change], [file, 1, 1]);
  assert.deepEqual(await head.nodeNames(), ["n1"]);
  assert.equal(statSync(head.database).mode & 0o777, 0o600);
  assert.ok(existsSync(leases));
  assert.match((await head.run("restore", replaced)).stdout, /to undo: provision restore \S+provision\.db$/m);
  assert.deepEqual(await head.nodeNames(), ["n1", "n2"]);
});

test("the changes in the write-ahead log of a killed head are kept too", async (t) => {
  const { head } = await backedUp(t);
  const files = [head.database, `${head.database}-wal`];
  const contents = await head.withCore(async ({ useCases }) => {
    await useCases.nodes.add({ range: "n3" }, { user: "test", command: "test" });
    return files.map((file) => readFileSync(file));
  });
  for (const [index, file] of files.entries()) writeFileSync(file, contents[index] ?? "");
  const { replaced = "" } = await head.json<RestoreResult>("restore");
  assert.deepEqual(await head.nodeNames(), ["n1"]);
  await head.run("restore", replaced);
  assert.deepEqual(await head.nodeNames(), ["n1", "n2", "n3"]);
});

test("a dry run changes nothing", async (t) => {
  const { head, file } = await backedUp(t);
  const before = readdirSync(head.directory, { recursive: true });
  assert.match((await head.run("restore", basename(file), "--dry-run")).stdout, /^would restore /);
  assert.match((await head.run("backup", `${head.directory}/new/`, "--dry-run")).stdout, /^would back up /);
  assert.deepEqual(readdirSync(head.directory, { recursive: true }), before);
  assert.deepEqual(await head.nodeNames(), ["n1", "n2"]);
});

test("restore cancels pending wipes and reboots, and keeps other job rules", async (t) => {
  const { head } = await backedUp(t);
  await head.withCore(async ({ wipeOrders, jobRules }) => {
    await wipeOrders.order(1, { id: "a", disks: [{ bytes: 1, serial: "S" }], nowMs: Date.now() });
    await jobRules.change([2], () => ({ limit: 3, rebooting: { atMs: 1, by: "root", evicts: true } }));
  });
  await head.run("backup");
  assert.deepEqual((await head.json<RestoreResult>("restore")).cancelled, {
    wipes: ["n1"],
    oneTimeBoots: [],
    reboots: ["n2"],
  });
  await head.withCore(async ({ wipeOrders, jobRules }) => {
    assert.equal(await wipeOrders.carry(1, "token"), undefined);
    assert.deepEqual(jobRules.of(2), { limit: 3 });
  });
});

const edit = (change: (bytes: Buffer) => Uint8Array | string) => (file: string) =>
  writeFileSync(file, change(readFileSync(file)));

for (const [what, spoil, state, message] of [
  ["empty", edit(() => ""), "damaged", /the file is empty/],
  ["truncated", edit((bytes) => bytes.subarray(0, 20_000)), "damaged", /is damaged/],
  ["not a database", edit(() => "text\n".repeat(1000)), "damaged", /not a database/],
  [
    "changed in one value",
    edit((bytes) => bytes.fill("X", bytes.indexOf("PRIVATE KEY") + 30, bytes.indexOf("PRIVATE KEY") + 34)),
    "damaged",
    /checksum/,
  ],
  [
    "from a newer version",
    (file: string) => editDatabase(file, "INSERT INTO kysely_migration VALUES ('9999-later', '')"),
    "newer",
    /written by a newer Provision/,
  ],
  [
    "without its head key",
    (file: string) => editDatabase(file, "DELETE FROM settings WHERE key = 'head-key'"),
    "damaged",
    /key is missing/,
  ],
] as const) {
  test(`a backup that is ${what} is refused when named, and skipped otherwise`, async (t) => {
    const { head, file: older } = await backedUp(t);
    const { file } = await head.json<{ file: string }>("backup");
    spoil(file);
    assert.deepEqual(
      (await listed(head)).map((backup) => backup.state),
      [state, "ok"],
    );
    assert.match(await head.failure("restore", file), message);
    assert.deepEqual(readdirSync(head.state).toSorted(), [".provision-owned", "backups", "provision.db"]);
    assert.deepEqual(await head.nodeNames(), ["n1", "n2"]);
    const { stdout, stderr } = await head.run("restore");
    assert.ok(stderr.includes(`skipping ${file}`) && stdout.includes(older));
  });
}

test("restore refuses while a head is running or the database is open", async (t) => {
  const { head, file } = await backedUp(t);
  const running = await fakeHead(t, {});
  await assert.rejects(provisionOrThrow(["restore", file, "--config", running.config]), /head is running/);
  assert.match(await head.withCore(() => head.failure("restore")), /is in use/);
});

test("a backup goes to a file or a directory, and overwrites only with --force", async (t) => {
  const { head } = await backedUp(t);
  const target = join(head.directory, "head.db");
  await head.run("backup", target);
  assert.equal(statSync(target).mode & 0o777, 0o600);
  assert.match(await head.failure("backup", target), /already exists/);
  await head.run("backup", target, "--force");
  assert.match(await head.failure("backup", head.database, "--force"), /working files/);
  assert.match(await head.failure("backup", join(head.directory, "no/such.db")), /does not exist/);
  const { file } = await head.json<{ file: string }>("backup", `${head.directory}/far/`);
  assert.deepEqual(
    (await listed(head, `${head.directory}/far`)).map((each) => [each.file, each.nodes]),
    [[file, 2]],
  );
  assert.equal(readdirSync(join(head.state, "backups")).length, 1);
});

test("one file restores a new head with its configuration, templates and keys", async (t) => {
  const { head } = await backedUp(t);
  mkdirSync(join(head.directory, "templates/etc"), { recursive: true });
  const template = head.write("templates/etc/motd.hbs", "{{node.name}}\n");
  appendFileSync(head.config, `templates: ${head.directory}/templates\n`);
  const identity = async (): Promise<unknown> => [
    (await head.run("export", "--secrets")).stdout,
    readFileSync(head.config, "utf8"),
    readFileSync(template, "utf8"),
    await head.withCore(({ database }) =>
      database.db.selectFrom("settings").selectAll().where("key", "!=", "restore-gap").execute(),
    ),
  ];
  const before = await identity();
  const { file } = await head.json<{ file: string }>("backup", offlineHead(t).directory);
  rmSync(head.directory, { recursive: true });
  assert.deepEqual((await head.json<RestoreResult>("restore", file)).createdFiles, [head.config, template]);
  assert.deepEqual(await identity(), before);
});

test("a backup in the format of the first release is listed and restored", async (t) => {
  const head = offlineHead(t);
  const archive = join(import.meta.dirname, "../../compat/releases/88f563d/state.tar.gz");
  execFileSync("tar", [
    "-xzf",
    archive,
    "--no-same-owner",
    "-C",
    head.directory,
    "./state/provision.db",
    "./state/backups",
  ]);
  // That release wrote a backup with SQLite's online backup, and added nothing to it.
  const file = join(head.state, "backups/provision-2026-01-02T03-17-00-000Z.db");
  const released = new DatabaseSync(head.database);
  const names = released
    .prepare("SELECT name FROM nodes")
    .all()
    .map((row) => String(row["name"]));
  await copyTo(released, file);
  released.close();
  rmSync(head.database);
  const [backup] = await listed(head);
  assert.deepEqual(
    [backup?.state, backup?.nodes, backup?.createdAtMs],
    ["ok", names.length, Date.UTC(2026, 0, 2, 3, 17)],
  );
  assert.deepEqual(readdirSync(join(head.state, "backups")), [basename(file)]);
  await head.run("restore");
  assert.deepEqual((await head.nodeNames()).toSorted(), names.toSorted());
  assert.deepEqual(
    await head.withCore(({ database }) => database.db.selectFrom("wipe_orders").selectAll().execute()),
    [],
  );
});
