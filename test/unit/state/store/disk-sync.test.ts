import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fc } from "../../../support/general/fast-check.ts";
import { DiskSync } from "../../../../server/state/store/disk-sync.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

/** Creates a DiskSync on a fake disk whose latency and errors the test controls. `calls` records each flush. */
function driven(t: TestContext, { cores }: { cores: number }) {
  const file = join(temporaryDirectory(t), "log");
  writeFileSync(file, "");
  const calls: ("waiting" | "beside")[] = [];
  const disk = { ms: 0.2, fault: undefined as Error | undefined };
  let now = 0;
  const use = (how: "waiting" | "beside"): void => {
    calls.push(how);
    now += disk.ms;
  };
  const end = (): void => {
    if (disk.fault !== undefined) throw disk.fault;
  };
  const sync = new DiskSync(file, {
    cores,
    now: () => now,
    force: {
      waiting: () => {
        use("waiting");
        end();
      },
      beside: async () => {
        use("beside");
        await Promise.resolve();
        end();
      },
    },
  });
  const times = async (count: number): Promise<readonly string[]> => {
    const from = calls.length;
    for (let round = 0; round < count; round += 1) await sync.sync();
    return calls.slice(from);
  };
  return { sync, disk, calls, times };
}

test("with two cores, flushes run in the background even on a fast disk", async (t) => {
  const { times } = driven(t, { cores: 2 });
  assert.deepEqual(new Set(await times(200)), new Set(["beside"]));
});

test("with one core, flushes block after 32 fast ones and return to the background after a slow one", async (t) => {
  const { times, disk } = driven(t, { cores: 1 });
  assert.deepEqual(new Set(await times(32)), new Set(["beside"]));
  assert.deepEqual(new Set(await times(100)), new Set(["waiting"]));
  disk.ms = 1;
  assert.deepEqual(await times(3), ["waiting", "beside", "beside"]);
  disk.ms = 0.2;
  assert.deepEqual(new Set(await times(32)), new Set(["beside"]));
  assert.deepEqual(await times(1), ["waiting"]);
});

test("all calls made during a flush share the next flush", async (t) => {
  const { sync, calls } = driven(t, { cores: 2 });
  const first = sync.sync();
  while (calls.length === 0) await Promise.resolve();
  const others = Promise.all(Array.from({ length: 20 }, () => sync.sync()));
  await first;
  await others;
  assert.equal(calls.length, 2);
});

test("after a failed flush, every later sync fails, whether blocking or in the background", async (t) => {
  await fc.assert(
    fc.asyncProperty(fc.integer({ min: 0, max: 80 }), fc.constantFrom(1, 2), async (before, cores) => {
      const { sync, disk, times } = driven(t, { cores });
      await times(before);
      disk.fault = new Error("EIO: i/o error, fdatasync");
      await assert.rejects(sync.sync(), /cannot flush the database to disk: EIO/);
      disk.fault = undefined;
      await assert.rejects(sync.sync(), /cannot flush the database to disk: EIO/);
      assert.throws(() => sync.check(), /cannot flush the database to disk/);
      await sync.close();
    }),
    { numRuns: 30 },
  );
});
