import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test, type TestContext } from "node:test";
import { atOnce } from "../../../../server/base/lib/steps.ts";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import { encodeBatch, LogDecoder } from "../../../../server/standby/log-format.ts";
import { checksumsOf, differingTables } from "../../../../server/state/store/checksums.ts";
import { openDatabase } from "../../../../server/state/store/database.ts";
import { type Before, HistoryStore } from "../../../../server/state/store/history-store.ts";
import { type InventoryChange, NodeStore } from "../../../../server/state/store/node-store.ts";
import { DatabaseCopy } from "../../../../server/state/store/replication.ts";
import { referToStored } from "../../../../server/state/store/stored-texts.ts";
import { fc } from "../../../support/fast-check.ts";
import { seededBytes } from "../../../support/seed.ts";
import { temporaryDirectory } from "../../../support/temporary.ts";

const contents = [1, 2, 3].map(() => seededBytes(100_000).toString("base64"));

function settings(version: number) {
  const files = [contents[0], `${contents[1]?.slice(0, 50_000)}${version}${contents[1]}`, contents[2]];
  return {
    variables: { version: `v${version}` },
    files: Object.fromEntries(files.map((content, at) => [`/opt/${at}`, { content }])),
    timezone: `Zone/${version}`,
  };
}

/** Opens the database of an active head, whose log goes straight to a standby's copy. */
async function replicated(t: TestContext) {
  let logBytes = 0;
  const decoder = new LogDecoder();
  const database = await openDatabase(temporaryDirectory(t), "if-unused", {
    opened: async () => undefined,
    check: () => undefined,
    diskFailed: assert.ifError,
    append: async (number, writes) => {
      for (const entry of encodeBatch([{ number, writes }])) {
        logBytes += entry.length;
        for (const change of decoder.decode(entry))
          if ("writes" in change) copy.apply(change.number, change.writes);
      }
    },
  });
  t.after(() => database.close());
  const copyFile = await database.snapshot("standby.db");
  const copy = new DatabaseCopy(copyFile);
  const [store, history] = [new NodeStore(database), new HistoryStore(database)];
  return {
    store,
    history,
    /** Returns the size of the change in the log. */
    commit: async (change: InventoryChange, before: Partial<Before>): Promise<number> => {
      const number = (await history.newest()) + 1;
      const about = { number, atMs: 0, user: "", command: "", summary: "", lines: [], removedIds: [] };
      const record = await history.writesOf({ ...about, before: { nodes: [], groups: [], ...before } });
      logBytes = 0;
      await store.apply({ ...change, record });
      return logBytes;
    },
    differences: async (): Promise<string[]> => {
      copy.close();
      return differingTables(
        await checksumsOf(copyFile),
        await checksumsOf(await database.snapshot("own.db")),
      );
    },
  };
}

test("small changes to large groups, nodes and site files are small in the log, and both heads store the whole", async (t) => {
  const { store, history, commit, differences } = await replicated(t);
  const groups = (version: number) =>
    ["compute", "login"].map((name, at) => ({
      name,
      kernelArguments: [],
      settings: settings(version + 10 * at),
    }));
  const file = (version: number) => ({ path: "templates/a", content: `${contents[0]}${version}` });
  const siteFiles = (version: number) => [{ path: "templates/a", after: file(version) }];
  const identity = { name: "n1", macs: [], ip: "10.0.0.1" as Ipv4, groups: [], kernelArguments: [] };
  const keys = { machineId: "1", sshHostKey: { privateKey: "", publicKey: "" }, addedAtMs: 0 };
  const added = [{ ...identity, ...keys, settings: settings(1) }];
  assert.ok((await commit({ added, savedGroups: groups(1), siteFiles: siteFiles(1) }, {})) > 1_000_000);

  const [before = assert.fail()] = (await store.load()).nodes;
  const after = { ...before, settings: settings(2) };
  const bytes = await commit(
    { updated: [{ before, after }], savedGroups: groups(2), siteFiles: siteFiles(2) },
    {
      nodes: [["1", before]],
      groups: groups(1).map((group) => [group.name, group]),
      siteFiles: [["templates/a", file(1)]],
    },
  );
  assert.ok(bytes < 10_000, `the change has ${bytes} bytes`);
  assert.deepEqual(await store.load(), { nodes: [after], groups: groups(2) });
  assert.deepEqual(await store.loadSiteFiles(), [file(2)]);
  const undone = await history.before(1);
  assert.deepEqual([...undone.groups.values()], groups(1));
  assert.deepEqual(undone.nodes.get("1"), before);
  assert.deepEqual(undone.siteFiles.get("templates/a"), file(1));
  assert.deepEqual(await differences(), []);
});

test("a text that is joined from stored pieces is exact, whatever its characters and repetitions", () => {
  using raw = new DatabaseSync(":memory:");
  raw.exec(`create table groups (name text primary key, settings text); create table nodes (id, settings);
    create table site_files (path, value); insert into groups values ('a', '')`);
  const sql = "update groups set settings = ? where name = ?";
  // These characters share their first or their last bytes.
  const unit = fc.string({ unit: fc.constantFrom("a", '"', "é", "è", "ĩ", "€", "😀", "😁"), minLength: 1 });
  const run = fc.tuple(unit, fc.integer({ min: 1, max: 5000 })).map(([text, count]) => text.repeat(count));
  const edits = fc.array(fc.tuple(run, fc.option(unit), fc.option(run)), { minLength: 3 });
  fc.assert(
    fc.property(edits, (parts) => {
      const former = JSON.stringify(parts.map(([kept, , removed]) => kept + (removed ?? "")).join(""));
      const next = JSON.stringify(parts.map(([kept, added]) => kept + (added ?? "")).join(""));
      raw.prepare(sql).run(former, "a");
      const stored = [{ table: "groups", key: "a", bytes: Buffer.from(former) }] as const;
      for (const write of atOnce(referToStored({ sql, rows: [[next, "a"]] }, () => stored)))
        for (const row of write.rows) raw.prepare(write.sql).run(...row);
      return raw.prepare("select settings = ? as same from groups").get(next)?.["same"] === 1;
    }),
    { numRuns: 100 },
  );
});
