import assert from "node:assert/strict";
import { test } from "node:test";
import { identify } from "../../../../server/base/os/processes.ts";
import { waitForHead } from "../../../../server/state/host/head-process.ts";

/** Waits for a head whose agent runs from `readyAtMs` on. Each request for the status advances the clock by 50 s. */
function waitForAgent(t, readyAtMs) {
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  const status = () => {
    const agent = { name: "agent", state: nowMs < readyAtMs ? "starting" : "running" };
    nowMs += 50_000;
    return Promise.resolve({ parts: [{ name: "dhcp", state: "running" }, agent] });
  };
  return waitForHead({ name: "the head", log: "/dev/null" }, identify(process.pid), status, t.signal);
}

test("a head has time to compile mexec on a busy machine", async (t) => {
  await assert.doesNotReject(waitForAgent(t, 100_000));
});

test("the error for a head that is not ready names the component", async (t) => {
  await assert.rejects(waitForAgent(t, Infinity), { message: /: waiting for agent \(starting\)$/ });
});
