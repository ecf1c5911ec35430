import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { serial } from "../../../../agent/lib/serial.ts";

test("a task starts after the previous one has settled, even if that one failed", async () => {
  const serially = serial();
  const steps: string[] = [];
  const first = serially(async () => {
    await setImmediate();
    steps.push("first");
    throw new Error("failed");
  });
  const second = serially(async () => steps.push("second"));
  await assert.rejects(first, /failed/);
  assert.equal(await second, 2);
  assert.deepEqual(steps, ["first", "second"]);
});
