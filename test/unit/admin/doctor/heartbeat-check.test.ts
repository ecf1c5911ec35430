import assert from "node:assert/strict";
import { test } from "node:test";
import { heartbeatChecks } from "../../../../server/admin/doctor/heartbeat-check.ts";

function statesOf(accepted: number, up: number, nowMs: number): string[] {
  const parts = [{ name: "http", counters: { "heartbeats.accepted": accepted } }];
  const status = { parts, nodes: { up }, startedAtMs: 0 };
  return heartbeatChecks(8080, status as never, nowMs).map(({ state }) => state);
}

test("doctor warns if nodes are up and none of their heartbeats has arrived", () => {
  assert.deepEqual(statesOf(0, 3, 60_000), ["warn"]);
  assert.deepEqual(statesOf(1, 3, 60_000), ["ok"]);
});

test("no heartbeats are expected without running nodes, or just after the head has started", () => {
  assert.deepEqual(statesOf(0, 0, 60_000), []);
  assert.deepEqual(statesOf(0, 3, 59_000), []);
});
