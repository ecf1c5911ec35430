import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { DelayedWriter } from "../../../../server/base/lib/delayed-writer.ts";

function scene(t: TestContext) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const disk = { writes: [] as number[][], failures: 0, result: (): Promise<void> => Promise.resolve() };
  const writer = new DelayedWriter<number>({
    delayMs: 200,
    write: (keys) => {
      disk.writes.push(keys.toSorted((a, b) => a - b));
      return disk.result();
    },
    log: { error: () => void (disk.failures += 1) },
    failure: "cannot save",
  });
  const pass = async (ms: number): Promise<void> => {
    t.mock.timers.tick(ms);
    await setImmediate();
  };
  return { disk, writer, pass };
}

const fullDisk = (): Promise<void> => Promise.reject(new Error("the disk is full"));

test("changes within the delay are written in one batch", async (t) => {
  const { disk, writer, pass } = scene(t);
  for (const key of [1, 2, 1]) writer.changed(key);
  await pass(199);
  writer.changed(3);
  assert.equal(disk.writes.length, 0);
  await pass(1);
  await pass(1000);
  assert.deepEqual(disk.writes, [[1, 2, 3]]);
});

test("a failed write is reported and retried without a further change", async (t) => {
  const { disk, writer, pass } = scene(t);
  disk.result = fullDisk;
  writer.changed(1);
  await pass(200);
  disk.result = () => Promise.resolve();
  await pass(200);
  await pass(200);
  assert.deepEqual([disk.writes, disk.failures], [[[1], [1]], 1]);
});

test("a key that changes during its write is written again after that write", async (t) => {
  const { disk, writer, pass } = scene(t);
  const slow = Promise.withResolvers<void>();
  disk.result = () => slow.promise;
  for (let round = 0; round < 2; round += 1) {
    writer.changed(1);
    await pass(200);
  }
  assert.equal(disk.writes.length, 1);
  slow.resolve();
  await writer.idle();
  assert.equal(disk.writes.length, 2);
});

test("stop writes once more and does not retry", async (t) => {
  const { disk, writer, pass } = scene(t);
  disk.result = fullDisk;
  writer.changed(1);
  await writer.stop();
  await pass(1000);
  assert.deepEqual(disk.writes, [[1]]);
});

test("a flush that fails after stop is not retried", async (t) => {
  const { disk, writer, pass } = scene(t);
  disk.result = fullDisk;
  writer.changed(1);
  await writer.stop();
  await writer.flush();
  await pass(1000);
  assert.deepEqual(disk.writes, [[1], [1]]);
});
