import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { provisionVersion } from "../../../../server/paths.ts";
import { withoutContents } from "../../../support/releases/older-schema.ts";
import { editDatabase, offlineHead } from "../../../support/head/offline-head.ts";

for (const [kind, schema] of [
  ["with", withoutContents],
  ["without", ""],
]) {
  test(`the backups from before an upgrade ${kind} a migration outlive the rotation`, async (t) => {
    const head = offlineHead(t);
    const backUp = (count: number) =>
      head.withCore(async ({ database }) => {
        const files: string[] = [];
        while (files.length < count) files.push(await database.backup(Date.now(), { kind: "nightly" }));
        return files;
      });
    await head.run("add-node", "n1", "--mac", "02:00:00:00:00:01");
    const nightly = await backUp(2);
    await head.run("add-node", "n2", "--mac", "02:00:00:00:00:02");
    for (const file of nightly)
      editDatabase(file, `${schema} UPDATE backup SET name = NULL WHERE kind = 'time'`);
    editDatabase(head.database, schema);

    await head.run("add-node", "n3", "--mac", "02:00:00:00:00:03");
    await backUp(16);
    assert.deepEqual(
      nightly.map((file) => existsSync(file)),
      [false, true],
    );
    assert.equal(readdirSync(join(head.state, "backups")).length, 14 + 2);
    const before = (await head.json("list-backups")).backups.filter(
      (each) => each.beforeUpgradeTo === provisionVersion,
    );
    assert.equal(before.length, 1);
    assert.ok(
      (await head.run("list-backups")).stderr.includes(`upgrade to ${provisionVersion}: ${before[0].file}`),
    );
    await head.run("restore", before[0].file);
    assert.deepEqual(await head.nodeNames(), ["n1", "n2"]);
  });
}

test("each upgrade writes a backup that stays, even if the earlier release has written none", async (t) => {
  const head = offlineHead(t);
  const nodeCounts = async () =>
    (await head.json("list-backups")).backups
      .filter((each) => each.beforeUpgradeTo)
      .map(({ nodes }) => nodes);
  for (const name of ["n1", "n2"]) {
    await head.run("add-node", name);
    // An earlier release leaves this value in a database that it creates or restores.
    editDatabase(head.database, "PRAGMA user_version=0");
  }
  await head.run("add-node", "n3");
  assert.deepEqual(await nodeCounts(), [2, 1]);
  await head.withCore(async ({ database }) => {
    for (let night = 0; night < 15; night++) await database.backup(Date.now());
  });
  await head.run("restore");
  await head.run("add-node", "n4");
  assert.deepEqual(await nodeCounts(), [2, 1]);
});

test("a migration that fails at every start keeps only its first and its last backup", async (t) => {
  const head = offlineHead(t);
  const backups = () => readdirSync(join(head.state, "backups")).sort();
  await head.run("add-node", "n1");
  // The migration cannot add a table that exists.
  editDatabase(head.database, "DELETE FROM kysely_migration WHERE name >= '0029'");
  const written = new Set<string>();
  for (let start = 0; start < 5; start++) {
    await assert.rejects(
      head.withCore(async () => undefined),
      /cannot migrate/,
    );
    for (const name of backups()) written.add(name);
  }
  assert.deepEqual(backups(), [[...written][0], [...written][4]]);
});
