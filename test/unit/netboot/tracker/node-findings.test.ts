import assert from "node:assert/strict";
import { test } from "node:test";
import type { WhyResponse } from "../../../../server/state/model/responses/boots.ts";
import { withWait } from "../../../../server/netboot/tracker/node-findings.ts";

const stalled: WhyResponse = {
  subject: "n001",
  phase: "root",
  summary: "n001 stalled",
  steps: [{ step: "up", state: "failed", text: "starts the agent" }],
  findings: [],
  tryNext: [],
};
const wait = { waitingFor: "storage setup (mount /data)", atMs: 0 };

test("a node that reports what it waits for is booting, until the reports stop", () => {
  const fresh = withWait(stalled, wait, 5000);
  assert.match(fresh.summary, /^n001 is booting: it is waiting for storage setup \(mount \/data\)/);
  assert.equal(fresh.steps[0]?.state, "waiting");
  const stale = withWait(stalled, wait, 600_000);
  assert.equal(stale.summary, stalled.summary);
  assert.match(stale.findings.join(), /last report.* waiting for storage setup/);
});
