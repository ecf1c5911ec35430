import assert from "node:assert/strict";
import { it } from "node:test";
import { FileCleaner } from "../../../../../agent/node/limits/file-cleaner.ts";
import { ipcStores } from "../../../../../agent/node/limits/ram-stores.ts";

/** A store of 100 MiB, in which each user holds the given MiB. */
function scene(held: Record<number, number>, { isRemovable = true, searchMs = 0, keepSeconds = 30 } = {}) {
  const sizes = new Map(Object.entries(held).map(([uid, size]) => [Number(uid), size]));
  const changesMs = new Map<number, number>();
  const present = new Set<number>();
  const jobs = { startsMs: new Map<number, number>(), users: new Set<number>(), error: "", queries: 0 };
  const messages: string[] = [];
  const counts = { searches: 0, removals: 0 };
  let nowMs = 0;
  const cleaner = new FileCleaner({
    store: {
      name: "/tmp",
      usedShare: () => [...sizes.values()].reduce((sum, size) => sum + size, 0) / 100,
      holdings: async () => {
        counts.searches += 1;
        nowMs += searchMs;
        return [...sizes].map(([uid, size]) => ({
          uid,
          bytes: size * 2 ** 20,
          share: size / 100,
          changedAtMs: changesMs.get(uid) ?? -1,
          remove: async () => {
            counts.removals += 1;
            if (isRemovable) sizes.delete(uid);
          },
        }));
      },
    },
    keepSeconds,
    presentUsers: () => present,
    lastJobMs: (uid) => jobs.startsMs.get(uid),
    isInUse: async (uid) => {
      jobs.queries += 1;
      if (jobs.error !== "") throw new Error(jobs.error);
      return present.has(uid) || jobs.users.has(uid);
    },
    userName: (uid) => `u${uid}`,
    nowMs: () => nowMs,
    systemMs: () => nowMs,
    removed: (message) => void messages.push(message),
  });
  const pass = async (seconds: number): Promise<number[]> => {
    for (const endMs = nowMs + seconds * 1000; nowMs < endMs; nowMs += 5000)
      await cleaner.check().catch((error: unknown) => messages.push(String(error)));
    return [...sizes.keys()];
  };
  const write = (uid: number, size: number): void => {
    sizes.set(uid, size);
    changesMs.set(uid, nowMs - 1);
  };
  return { sizes, write, present, jobs, messages, counts, pass };
}

it("neither searches nor removes while the store has space", async () => {
  const { counts, pass } = scene({ 1000: 15, 1001: 74 });
  assert.deepEqual(await pass(86_400), [1000, 1001]);
  assert.equal(counts.searches, 0);
});

it("removes only the files of the user who has filled the store, once that user is absent", async () => {
  const { present, messages, pass } = scene({ 100: 2, 1000: 90, 1001: 5, 1002: 0.5 });
  present.add(1000);
  assert.deepEqual(await pass(3600), [100, 1000, 1001, 1002]);
  present.clear();
  assert.deepEqual(await pass(25), [100, 1000, 1001, 1002]);
  assert.deepEqual(await pass(5), [100, 1001, 1002]);
  assert.deepEqual(messages, ["/tmp was full; removed 90.0 MiB that user u1000 had left there"]);
});

it("removes the files of a user who has filled the larger part of the store", async () => {
  const { write, pass } = scene({ 1000: 15, 1002: 25 });
  await pass(60);
  write(1001, 60);
  assert.deepEqual(await pass(3600), [1000, 1002]);
});

it("keeps a large result that was complete before another user filled the rest", async () => {
  const { write, pass } = scene({});
  await pass(60);
  write(1000, 80);
  await pass(60);
  write(1001, 20);
  assert.deepEqual(await pass(3600), [1000, 1001]);
});

it("keeps all files if several users or a service have filled the store", async () => {
  for (const held of [
    { 1000: 50, 1001: 45 },
    { 100: 90, 1000: 10 },
  ]) {
    const { write, counts, pass } = scene({});
    await pass(60);
    for (const [uid, size] of Object.entries(held)) write(Number(uid), size);
    await pass(3600);
    assert.equal(counts.removals, 0);
  }
});

it("blames no user with less than all of a store that was full when the agent started", async () => {
  assert.deepEqual(await scene({ 1000: 80, 1001: 20 }).pass(3600), [1000, 1001]);
});

it("waits for the configured time, and again when the user returns", async () => {
  const { present, pass } = scene({ 1000: 95 }, { keepSeconds: 600 });
  await pass(500);
  present.add(1000);
  await pass(5);
  present.clear();
  assert.deepEqual(await pass(590), [1000]);
  assert.deepEqual(await pass(15), []);
});

it("keeps the files of a user who has a job but no process, even in a full file system", async () => {
  const { jobs, pass } = scene({ 1000: 90, 1001: 5 });
  jobs.users.add(1000);
  assert.deepEqual(await pass(3600), [1000, 1001]);
  jobs.users.clear();
  assert.deepEqual(await pass(35), [1001]);
});

it("removes nothing while the jobs are unknown, and repeats the query only after another wait", async () => {
  const { jobs, messages, pass } = scene({ 1000: 95 }, { keepSeconds: 600 });
  jobs.error = "no controller";
  assert.deepEqual(await pass(1500), [1000]);
  assert.deepEqual([jobs.queries, messages[0]], [2, "Error: no controller"]);
});

it("counts an mexec job that has ended between two checks", async () => {
  const { jobs, pass } = scene({ 1000: 95 }, { keepSeconds: 600 });
  await pass(500);
  jobs.startsMs.set(1000, 499_000);
  assert.deepEqual(await pass(595), [1000]);
  assert.deepEqual(await pass(10), []);
});

it("does not search an unchanged store again, and pauses after a slow search", async () => {
  const { sizes, present, counts, pass } = scene({ 1000: 90 }, { searchMs: 60_000 });
  present.add(1000);
  await pass(5);
  sizes.set(1000, 95);
  await pass(120);
  assert.equal(counts.searches, 1);
  await pass(3600);
  assert.equal(counts.searches, 2);
});

it("reports no removal that failed, and waits before the next attempt", async () => {
  const { messages, counts, pass } = scene({ 1000: 95 }, { isRemovable: false });
  await pass(65);
  assert.deepEqual([messages, counts.removals], [[], 2]);
});

it("counts only the System V segments that no process has attached", async () => {
  const table = [
    "       key      shmid perms                  size  cpid  lpid nattch   uid   gid  cuid  cgid      atime      dtime      ctime                   rss                  swap",
    "         0          1   600               8192000   700   700      0  1000  1000  1000  1000          1          2          1               4096000                     0",
    "         0          2   600               8192000   701   701      2  1000  1000  1000  1000          1          0          1               8192000                     0",
  ].join("\n");
  const [store = assert.fail()] = ipcStores((path) => (path === "sysvipc/shm" ? table : ""), 8_192_000);
  assert.equal(store.usedShare(), 0.5);
  assert.deepEqual(
    (await store.holdings()).map(({ uid, bytes, changedAtMs }) => [uid, bytes, changedAtMs]),
    [[1000, 4_096_000, 3000]],
  );
});
