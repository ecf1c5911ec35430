import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { cachedHomeOwners } from "../../../../server/nodes/accounts/home-owners.ts";

test("home directories are scanned every 30 s, and a scan that hangs or fails leaves the previous owners", async (t) => {
  const scan = t.mock.fn(async (): Promise<number[]> => [2001]);
  const onError = t.mock.fn();
  let nowMs = 0;
  const owners = cachedHomeOwners({ scan, onError, waitMs: 1, elapsedMs: () => nowMs });
  const pollAt = async (ms: number): Promise<unknown> => {
    nowMs = ms;
    // The timer keeps the process alive, as a running scan would.
    const [uids] = await Promise.all([owners(), sleep(20)]);
    return { uids, scans: scan.mock.callCount() };
  };
  assert.deepEqual(await pollAt(0), { uids: [2001], scans: 1 });
  assert.deepEqual(await pollAt(29_000), { uids: [2001], scans: 1 });

  const hung = Promise.withResolvers<number[]>();
  scan.mock.mockImplementation(() => hung.promise);
  assert.deepEqual(await pollAt(30_000), { uids: [2001], scans: 2 });
  assert.deepEqual(await pollAt(90_000), { uids: [2001], scans: 2 });
  hung.reject(new Error("no response"));
  assert.deepEqual(await pollAt(90_000), { uids: [2001], scans: 2 });
  assert.equal(onError.mock.callCount(), 1);

  scan.mock.mockImplementation(async () => [2002]);
  assert.deepEqual(await pollAt(120_000), { uids: [2002], scans: 3 });
});
