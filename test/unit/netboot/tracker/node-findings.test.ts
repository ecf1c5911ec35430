import assert from "node:assert/strict";
import { test } from "node:test";
import type { WhyResponse } from "../../../../server/state/model/responses/boots.ts";
import { withNodeFindings } from "../../../../server/netboot/tracker/node-findings.ts";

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
  const fresh = withNodeFindings(stalled, { ip: "10.0.0.2", problems: [], wait, nowMs: 5000 });
  assert.match(fresh.summary, /^n001 is booting: it is waiting for storage setup \(mount \/data\)/);
  assert.equal(fresh.steps[0]?.state, "waiting");
  const stale = withNodeFindings(stalled, { ip: "10.0.0.2", problems: [], wait, nowMs: 600_000 });
  assert.equal(stale.summary, stalled.summary);
  assert.match(stale.findings.join(), /last report.* waiting for storage setup/);
});

test("the problems of a running node become findings, including problems of an unknown kind", () => {
  const problems = [
    { kind: "unit", subject: "site.service", message: "failed" },
    { kind: "constructor", subject: "x", message: "y" },
  ];
  const up = { ...stalled, phase: "up", summary: "n001 is up" } as const;
  const answer = withNodeFindings(up, { ip: "10.0.0.2", problems, wait, nowMs: 0 });
  assert.equal(answer.summary, "n001 is up; it reports 2 problems");
  assert.deepEqual(answer.findings, ["unit site.service: failed", "constructor x: y"]);
  assert.deepEqual(answer.tryNext, ["ssh root@10.0.0.2 systemctl status --failed"]);
});
