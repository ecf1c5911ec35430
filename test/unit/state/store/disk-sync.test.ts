import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { DiskSync } from "../../../../server/state/store/disk-sync.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

/** Creates a DiskSync on a fake disk that counts its flushes, and fails while it has a `fault`. */
function driven(t: TestContext) {
  const file = join(temporaryDirectory(t), "log");
  writeFileSync(file, "");
  const disk = { flushes: 0, fault: undefined as Error | undefined };
  const sync = new DiskSync(file, async () => {
    disk.flushes += 1;
    await Promise.resolve();
    if (disk.fault !== undefined) throw disk.fault;
  });
  t.after(() => sync.close());
  return { sync, disk };
}

test("all calls made during a flush share the next flush", async (t) => {
  const { sync, disk } = driven(t);
  const first = sync.sync();
  while (disk.flushes === 0) await Promise.resolve();
  await Promise.all([first, ...Array.from({ length: 20 }, () => sync.sync())]);
  assert.equal(disk.flushes, 2);
});

test("after a failed flush, every later sync fails", async (t) => {
  const { sync, disk } = driven(t);
  await sync.sync();
  disk.fault = new Error("EIO: i/o error, fdatasync");
  await assert.rejects(sync.sync(), /cannot flush the database to disk: EIO/);
  disk.fault = undefined;
  await assert.rejects(sync.sync(), /cannot flush the database to disk: EIO/);
  assert.throws(() => sync.check(), /cannot flush the database to disk/);
});
