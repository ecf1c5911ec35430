// The election, the log and the standby's copy, in one process and with a real etcd.
import assert from "node:assert/strict";
import { copyFileSync, existsSync, globSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Cipher, generateDataKey } from "../../server/standby/cipher.ts";
import { Comparison } from "../../server/standby/comparison.ts";
import { Election } from "../../server/standby/election.ts";
import { below } from "../../server/standby/etcd-client.ts";
import type { Follower } from "../../server/standby/follower.ts";
import { keys } from "../../server/standby/keys.ts";
import { defaultLogLimits, Publisher } from "../../server/standby/publisher.ts";
import { markAsSource, removeSourceMarker, sourceMarker } from "../../server/standby/source-marker.ts";
import { Standby, type Takeover } from "../../server/standby/standby.ts";
import type { Ipv4 } from "../../server/base/lib/ipv4.ts";
import { silentLog } from "../../server/base/lib/log.ts";
import type { Lease } from "../../server/state/model/node.ts";
import { type Database, openDatabase } from "../../server/state/store/database.ts";
import { LeaseLog } from "../../server/state/store/leases/lease-log.ts";
import { databaseFile } from "../../server/state/store/state-files.ts";
import type { Write } from "../../server/state/store/statements.ts";
import { TokenStore } from "../../server/state/store/token-store.ts";
import { damageTable } from "../support/head/damage-table.ts";
import { type EtcdLink, startLoopbackEtcd } from "../support/standby/loopback-etcd.ts";
import { seededBytes } from "../support/general/seed.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { until } from "../support/general/until.ts";

/** So long that a term ends only when a test ends it. */
const neverMs = 600_000;

type Active = Takeover & { database: Database; publisher: Publisher; close: () => Promise<void> };

/** One head without its servers. It takes over only in `lead`. */
class Head {
  readonly directory: string;
  readonly link: EtcdLink;
  readonly election: Election;
  readonly standby: Standby;
  readonly logged: string[] = [];
  onDiskFailure: (error: unknown) => void = assert.ifError;
  onLoaded: (follower: Follower) => void = () => undefined;
  readonly #cipher: Cipher;
  #mayLead = false;
  #stop = new AbortController();
  #running: Promise<Takeover | undefined> | undefined;
  #active: Active | undefined;

  constructor(t: TestContext, link: EtcdLink, cipher: Cipher, takeoverMs: number) {
    this.directory = temporaryDirectory(t);
    this.link = link;
    this.#cipher = cipher;
    this.election = new Election(link.etcd, { name: this.directory, takeoverMs });
    this.standby = new Standby({
      etcd: link.etcd,
      cipher,
      stateDirectory: this.directory,
      election: this.election,
      pollMs: 20,
      retryMs: 100,
      mayLead: () => this.#mayLead,
      onLoaded: (follower) => this.onLoaded(follower),
      log: { ...silentLog, info: (fields, message) => this.logged.push(JSON.stringify([message, fields])) },
    });
  }

  follow(): Promise<Takeover | undefined> {
    return (this.#running ??= this.standby.run(this.#stop.signal));
  }

  /** Wins the term, but does not open the database. */
  async claim(): Promise<Takeover> {
    this.#mayLead = true;
    let takeover: Takeover | undefined;
    void this.follow().then((won) => (takeover = won));
    await until("the takeover", () => this.observe().then(() => takeover !== undefined));
    assert.ok(takeover);
    [this.#mayLead, this.#running] = [false, undefined];
    return takeover;
  }

  async lead(limits = defaultLogLimits, claimed?: Takeover): Promise<Active> {
    const takeover = claimed ?? (await this.claim());
    const { term, state, marker } = takeover;
    const source = marker === undefined ? undefined : { marker, onPublished: () => undefined };
    const publisher = new Publisher({
      term,
      cipher: this.#cipher,
      state,
      source,
      onDiskFailure: this.onDiskFailure,
      log: silentLog,
      limits,
    });
    const database = await openDatabase(this.directory, "if-unused", publisher);
    const close = async (): Promise<void> => {
      this.#active = undefined;
      await term.release();
      await publisher.close();
      await Promise.all([database.close(), state.leases.close()]);
    };
    return (this.#active = { ...takeover, database, publisher, close });
  }

  observe(): Promise<void> {
    return this.election.observe(this.#stop.signal).catch(() => undefined);
  }

  async stop(): Promise<void> {
    this.link.drop = undefined;
    this.#stop.abort();
    await Promise.all([this.#running, this.#active?.close()]);
    [this.#stop, this.#running] = [new AbortController(), undefined];
  }
}

async function createPair(t: TestContext, takeoverMs = neverMs): Promise<[Head, Head]> {
  const heads: Head[] = [];
  t.after(() => Promise.all(heads.map((head) => head.stop())));
  const createLink = await startLoopbackEtcd(t);
  const cipher = new Cipher(generateDataKey());
  for (const _ of [1, 2]) heads.push(new Head(t, await createLink(2000), cipher, takeoverMs));
  const [first, second] = heads as [Head, Head];
  markAsSource(first.directory);
  return [first, second];
}

function insert(...rows: (readonly [key: string, value: string])[]): Write[] {
  return [{ sql: "insert into services (name, value) values (?, ?)", rows }];
}

/** Returns a change of 4 MB, which is more than etcd accepts in one request. */
function largeChange(): Write[] {
  return insert(
    ...Array.from(
      { length: 4000 },
      (_, index) => [`large${index}`, seededBytes(500).toString("hex")] as const,
    ),
  );
}

async function namesIn({ database }: Active): Promise<string[]> {
  return (await database.db.selectFrom("services").select("name").orderBy("name").execute()).map(
    ({ name }) => name,
  );
}

function keptNames({ directory }: Head): unknown[][] {
  return globSync(`${directory}/replaced-*/provision.db`).map((file) => {
    using database = new DatabaseSync(file);
    return database
      .prepare("select name from services order by name")
      .all()
      .map(({ name }) => name);
  });
}

function lease(host: number): Lease {
  const mac = `52:54:00:00:00:${String(host).padStart(2, "0")}` as Lease["mac"];
  return {
    ip: `10.0.0.${host}` as Ipv4,
    client: mac,
    mac,
    state: "active",
    startedAtMs: 1,
    expiresAtMs: 2,
  } as Lease;
}

function dump(directory: string): unknown {
  using database = new DatabaseSync(databaseFile(directory));
  const tables = database.prepare("select name from sqlite_schema where type = 'table' order by name").all();
  return tables.map(({ name }) => [name, database.prepare(`select * from "${String(name)}"`).all()]);
}

test("a single head's database and leases seed etcd, encrypted, and the standby gets an equal copy", async (t) => {
  const [first, second] = await createPair(t);
  const single = await openDatabase(first.directory);
  await single.write(insert(["before", "a-secret-value"]));
  await single.close();
  const leaseLog = new LeaseLog(first.directory, silentLog);
  await leaseLog.saveLeases([], [lease(1)]);
  await leaseLog.close();
  void second.follow();
  await until("the standby to wait", () => /has not stored/.test(second.standby.problem()?.message ?? ""));

  const active = await first.lead();
  await active.database.write(insert(["after", "a-secret-value"]));
  await assert.rejects(active.database.write(insert(["refused", ""], ["after", ""])), /UNIQUE/);
  await Promise.all([active.database.write(largeChange()), active.publisher.saveLeases([lease(2)])]);
  await until("the standby to catch up", () => second.standby.position === active.state.next);
  const stored = await first.link.etcd.get(below("provision/"));
  assert.deepEqual(
    stored.filter(({ value }) => /a-secret-value|10\.0\.0\.2/.test(value.toString("latin1"))),
    [],
  );

  await Promise.all([first.stop(), second.stop()]);
  assert.deepEqual(dump(second.directory), dump(first.directory));
  for (const { directory } of [first, second])
    assert.deepEqual(await new LeaseLog(directory, silentLog).loadLeases(), [lease(1), lease(2)]);
});

test("a write whose response is lost is acknowledged later, and is in the log once", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead();
  const logLength = async (): Promise<number> => (await second.link.etcd.get(below(keys.log))).length;
  first.link.drop = "responses";
  let isAcknowledged = false;
  const written = active.database.write(insert(["one", ""])).then(() => (isAcknowledged = true));
  await until("etcd to commit", async () => (await logLength()) === 1);
  assert.equal(isAcknowledged, false);
  first.link.drop = undefined;
  await written;
  await active.database.write(insert(["two", ""]));
  assert.equal(await logLength(), 2);
  await active.close();
  assert.deepEqual(await namesIn(await second.lead()), ["one", "two"]);
});

test("a head without a majority stops before the other takes over, names force, and loses its unacknowledged write", async (t) => {
  const [first, second] = await createPair(t, 3000);
  const old = await first.lead();
  await old.database.write(insert(["acknowledged", ""]));
  const tokens = new TokenStore(old.database);
  const token = {
    name: "t",
    digest: "0".repeat(64),
    role: "admin",
    createdAtMs: 0,
    createdBy: "",
    expiresAtMs: 1,
  } as const;
  await tokens.add(token);
  first.link.drop = "requests";
  const refusals = [
    old.database.write(insert(["lost", ""])),
    old.publisher.saveLeases([lease(1)]),
    old.term.confirm(),
    tokens.end(token, "removed"),
  ].map((result) =>
    assert.rejects(result, {
      code: "unavailable",
      message: /cannot reach a majority/,
      hint: /provision head force/,
    }),
  );
  const leading = second.lead();
  await until("the other head's claim", async () => {
    const [leader] = await second.link.etcd.get({ key: keys.leader });
    return String(leader?.value).includes(second.directory);
  });
  assert.equal(old.term.holds(), false);
  const active = await leading;
  await Promise.all(refusals);
  assert.deepEqual(await namesIn(old), ["acknowledged", "lost"]);

  await active.database.write(insert(["new", ""]));
  await first.stop();
  await active.close();
  const again = await first.lead();
  // The old database file has been replaced, which must not count as a failure of the disk.
  await assert.rejects(old.database.write(insert(["late", ""])), /cannot reach a majority/);
  assert.deepEqual(await namesIn(again), ["acknowledged", "new"]);
  assert.deepEqual(await again.publisher.loadLeases(), []);
});

test("a head that is alone keeps its term without etcd, refuses new writes, and completes the one in progress", async (t) => {
  const [first] = await createPair(t, 1000);
  const takeover = await first.claim();
  takeover.term.isAlone = () => true;
  const active = await first.lead(defaultLogLimits, takeover);
  const { term, database, publisher } = active;
  let failures = 0;
  term.onError = () => (failures += 1);
  await until("a working heartbeat", () => term.heartbeatError === undefined);
  first.link.drop = "requests";
  const pending = database.write(insert(["pending", ""]));
  // Three failed heartbeats and three failed commits take longer than a head of a pair waits for either.
  await until("failed requests", () => failures >= 6);
  await term.confirm();
  const refusal = { message: /cannot write to its etcd/, hint: /free up space/ };
  await assert.rejects(database.write(insert(["refused", ""])), refusal);
  await assert.rejects(publisher.saveLeases([lease(1)]), refusal);
  first.link.drop = undefined;
  await pending;
  await until("a working heartbeat", () => term.heartbeatError === undefined);
  await database.write(insert(["later", ""]));
  assert.deepEqual(await namesIn(active), ["later", "pending"]);
});

test("a snapshot stores a repeated long text once", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead({ ...defaultLogLimits, bytes: 8 * 1024 ** 2 });
  const text = seededBytes(2_500_000).toString("base64");
  const before = active.state.snapshot;
  await active.database.write(insert(["first", text], ["second", text], ["third", text]));
  await active.publisher.close();
  assert.notEqual(active.state.snapshot, before);
  assert.ok((active.state.snapshot?.bytes ?? Infinity) < text.length);
  await active.close();
  assert.deepEqual(await namesIn(await second.lead()), ["first", "second", "third"]);
});

test("a large change that is interrupted by the end of the term has no effect", async (t) => {
  const [first, second] = await createPair(t);
  const old = await first.lead();
  const { state, term } = old;
  const start = state.next;
  const written = assert.rejects(old.database.write(largeChange()), /may or may not have been saved/);
  while (state.next < start + 3) await sleep(0);
  await term.release();
  await written;
  const active = await second.lead();
  assert.ok(active.state.next >= start + 3);
  await active.database.write(insert(["later", ""]));
  await active.close();
  await first.stop();
  assert.deepEqual(await namesIn(await first.lead()), ["later"]);
});

test("snapshots during writes keep the log short, and a standby that has missed the trimmed part loads again", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead({ ...defaultLogLimits, entries: 10 });
  void second.follow();
  await until("the standby", () => second.standby.position !== undefined);
  const missed = active.state.next;
  second.link.drop = "requests";
  const snapshots = new Set<string | undefined>();
  let count = 0;
  const write = async (): Promise<void> => {
    while (snapshots.size < 5) {
      await active.database.write(insert([`row${++count}`, ""]));
      await active.publisher.saveLeases([lease(count % 50)]);
      snapshots.add(active.state.snapshot?.id);
    }
  };
  await Promise.all([write(), write()]);
  await active.publisher.close();
  assert.ok((await first.link.etcd.get(below(keys.log))).length < active.state.next - missed - 10);
  const parts = await first.link.etcd.get(below(keys.snapshotParts));
  assert.ok(parts.every(({ key }) => key.includes(active.state.snapshot?.id ?? "none")));
  second.link.drop = undefined;
  await active.close();
  const next = await second.lead();
  assert.match(second.logged.join(), /the log was trimmed/);
  assert.equal((await namesIn(next)).length, count);
  assert.deepEqual(new Set(await next.publisher.loadLeases()), new Set(await active.publisher.loadLeases()));
});

test("a restored database deposes the running head and keeps the leases, and its marker takes effect once", async (t) => {
  const [first, second] = await createPair(t);
  const old = await first.lead();
  await old.database.write(insert(["in-backup", ""]));
  copyFileSync(await old.database.snapshot("copy.db"), databaseFile(second.directory));
  await Promise.all([old.database.write(insert(["after-backup", ""])), old.publisher.saveLeases([lease(1)])]);
  markAsSource(second.directory);
  const restored = await second.lead();
  assert.ok(restored.waitMs > neverMs / 2, "the head waits until the previous head has stopped serving");
  await assert.rejects(old.database.write(insert(["deposed", ""])), /no longer the active head/);
  await first.stop();
  await restored.close();

  const active = await first.lead();
  assert.deepEqual(await namesIn(active), ["in-backup"]);
  assert.deepEqual(await active.publisher.loadLeases(), [lease(1)]);
  await active.database.write(insert(["later", ""]));
  await active.close();
  assert.notEqual(sourceMarker(second.directory), undefined);
  assert.deepEqual(await namesIn(await second.lead()), ["in-backup", "later"]);
  // Each head has kept the replaced data once. The deposed head's copy also has the write that etcd has refused.
  assert.deepEqual(keptNames(first), [["after-backup", "deposed", "in-backup"]]);
  assert.deepEqual(keptNames(second), [["after-backup", "in-backup"]]);
});

test("a restore that has failed does not later replace what the other head has acknowledged since", async (t) => {
  const [first, second] = await createPair(t);
  const old = await first.lead();
  copyFileSync(await old.database.snapshot("copy.db"), databaseFile(second.directory));
  markAsSource(second.directory);
  const failed = await second.claim();
  await Promise.all([failed.term.release(), failed.state.leases.close(), first.stop()]);
  const active = await first.lead();
  await active.database.write(insert(["later", ""]));
  await second.observe();

  const leading = second.lead();
  await until("the refusal", () => /restored database/.test(second.standby.problem()?.message ?? ""));
  await active.close();
  await until("the vacant term", () => second.election.isVacant());
  await sleep(200);
  removeSourceMarker(second.directory);
  assert.deepEqual(await namesIn(await leading), ["later"]);
});

test("a damaged database does not replace the snapshot", async (t) => {
  const [first, second] = await createPair(t);
  await (await first.lead()).close();
  const failure = Promise.withResolvers<unknown>();
  second.onDiskFailure = failure.resolve;
  const takeover = await second.claim();
  damageTable(databaseFile(second.directory), "actions");
  const active = await second.lead({ ...defaultLogLimits, entries: 10 }, takeover);
  const before = active.state.snapshot;
  for (let count = 0; count < 20; count++) await active.database.write(insert([`row${count}`, ""]));
  await active.publisher.close();
  assert.equal(active.state.snapshot, before);
  assert.match(String(await failure.promise), /is damaged/);
  await active.close();
  assert.equal((await namesIn(await first.lead())).length, 20);
});

test("a head that migrates the schema publishes it, and an older head follows but does not take over", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead();
  void second.follow();
  await until("the standby", () => second.standby.position !== undefined);
  const { db, snapshot } = active.database;
  await db.schema.createTable("future").addColumn("id", "integer").execute();
  await db
    .insertInto("kysely_migration" as "services")
    .values({ name: "9999-future", timestamp: "" } as never)
    .execute();
  await active.publisher.opened({ snapshot, wasMigrated: true });
  await active.database.write([{ sql: "insert into future values (?)", rows: [[1]] }]);
  await until("the standby to catch up", () => second.standby.position === active.state.next);
  assert.match(second.standby.problem()?.message ?? "", /newer version \(migration 9999-future\)/);
  await Promise.all([first.stop(), second.stop()]);
  assert.deepEqual(dump(second.directory), dump(first.directory));
});

test("a head that cannot decrypt the state keeps its database and reports the reason", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead();
  await active.database.write(insert(["one", ""]));
  const [entry] = await first.link.etcd.get(below(keys.log));
  await first.link.etcd.transact({ run: [{ put: entry?.key ?? "", value: "damaged" }] });
  writeFileSync(join(second.directory, "provision.db"), "");
  void second.follow();
  await until("the failure", () =>
    /cannot decrypt provision\/log/.test(second.standby.problem()?.message ?? ""),
  );
  await second.stop();
  assert.deepEqual(dump(second.directory), []);
  assert.equal(existsSync(`${databaseFile(second.directory)}.loading`), false);
});

test("the checksums of both databases are equal during writes, and reveal a row that only one has", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead();
  const ask = () => active.publisher.checksums();
  const loaded = Promise.withResolvers<Follower>();
  second.onLoaded = loaded.resolve;
  void second.follow();
  const follower = await loaded.promise;
  const done = new AbortController();
  const writing = (async () => {
    for (let count = 0; !done.signal.aborted; count++)
      await active.database.write(insert([`row${count}`, ""]));
  })();
  const results = [await follower.compare(ask), await follower.compare(ask)];
  done.abort();
  await writing;
  assert.deepEqual(results, [[], []]);

  // A statement that is not deterministic gives each head another row. Loading the copy again cannot repair that.
  await active.database.write([
    { sql: "insert into services (name, value) values ('random', hex(randomblob(8)))", rows: [[]] },
  ]);
  const comparison = new Comparison({ ask, log: silentLog, pausesMs: { first: 0, next: 0, perMsOfWork: 0 } });
  let loads = 0;
  second.onLoaded = (next) => void ((loads += 1), comparison.follow(next));
  await comparison.follow(follower);
  assert.match(comparison.difference ?? "", /tables: services\)/);
  await until("the new copy", () => loads === 1);
  assert.match(second.logged.join(), /checksums of the databases differ/);
  await active.database.write([{ sql: "delete from services where name = 'random'", rows: [[]] }]);
  await until("equal databases", () => comparison.difference === undefined);
});

test("a standby whose database file was deleted loads it again before it takes over", async (t) => {
  const [first, second] = await createPair(t);
  const active = await first.lead();
  await active.database.write(insert(["one", ""]));
  void second.follow();
  await until("the standby", () => second.standby.position === active.state.next);
  rmSync(databaseFile(second.directory));
  await active.close();
  assert.deepEqual(await namesIn(await second.lead()), ["one"]);
});

test("a standby that cannot read the log reports etcd's error", async (t) => {
  const [first, second] = await createPair(t);
  await first.lead();
  void second.follow();
  await until("the standby", () => second.standby.position !== undefined);
  second.link.drop = "responses";
  await until("the problem", () =>
    /cannot read .*etcd did not respond/.test(second.standby.problem()?.message ?? ""),
  );
  second.link.drop = undefined;
  await until("the recovery", () => second.standby.problem() === undefined);
});
