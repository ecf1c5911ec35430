import assert from "node:assert/strict";
import { test } from "node:test";
import type { JobRulesChange } from "../../../../server/state/model/job-rule-request.ts";
import {
  changedRules,
  changeText,
  checkChange,
  type HeardJobs,
  type JobRules,
  jobsWord,
  nodeJobs,
} from "../../../../server/state/model/job-rules.ts";
import type { Phase } from "../../../../server/state/model/phase.ts";

const said = { atMs: 100, by: "anna" };

function after(...changes: readonly JobRulesChange[]): JobRules {
  return changes.reduce<JobRules>((rules, change) => changedRules(rules, change, said), {});
}

test("each rule is set and removed independently of the others", () => {
  const drain = { kind: "drain", now: false } as const;
  const block = { kind: "block" } as const;
  const limit = { kind: "limit", limit: 3 } as const;
  const drained = { atMs: 100, by: "anna", evicts: false };
  assert.deepEqual(after(drain, block, limit), { drained, blocked: true, limit: 3 });
  assert.deepEqual(after(drain, block, limit, { kind: "undrain" }), { blocked: true, limit: 3 });
  assert.deepEqual(after(drain, block, limit, { kind: "unblock" }), { drained, limit: 3 });
  assert.deepEqual(after(drain, block, limit, { kind: "limit", limit: null }), { drained, blocked: true });
  assert.deepEqual(after({ kind: "limit", limit: 0 }), { limit: 0 });
});

test("a change that is already in effect returns the same rules", () => {
  const all: readonly JobRulesChange[] = [
    { kind: "drain", now: true },
    { kind: "block" },
    { kind: "limit", limit: 3 },
  ];
  const rules = after(...all);
  for (const change of all) assert.equal(changedRules(rules, change, { atMs: 200, by: "bert" }), rules);
  const none = {};
  const nothing: readonly JobRulesChange[] = [
    { kind: "undrain" },
    { kind: "unblock" },
    { kind: "limit", limit: null },
  ];
  for (const change of nothing) assert.equal(changedRules(none, change, said), none);
});

test("evicting the jobs of a drained node keeps the original time and user of the drain", () => {
  const rules = changedRules(
    after({ kind: "drain", now: false }),
    { kind: "drain", now: true },
    { atMs: 200, by: "bert" },
  );
  assert.deepEqual(rules.drained, { atMs: 100, by: "anna", evicts: true });
  assert.equal(changedRules(rules, { kind: "drain", now: false }, said), rules);
});

test("a drain's reason keeps its author", () => {
  const first = after({ kind: "drain", now: false, reason: "soak test" });
  const drainedBy = (by: string, reason?: string) =>
    changedRules(first, { kind: "drain", now: true, reason }, { atMs: 200, by }).drained;
  const kept = { ...said, evicts: true, reason: "soak test" };
  assert.deepEqual(drainedBy("bert", "swap the NIC"), {
    atMs: 200,
    by: "bert",
    evicts: true,
    reason: "swap the NIC",
  });
  assert.deepEqual(drainedBy("bert"), kept);
  assert.deepEqual(drainedBy("bert", "soak test"), kept);
  assert.deepEqual(drainedBy("anna", "long test"), { ...kept, reason: "long test" });
});

test("a drained node is settled once it acknowledges the drain with no jobs left, or if it cannot run jobs", () => {
  const rules = after({ kind: "drain", now: false });
  const word = (phase: Phase, heard: HeardJobs | undefined): boolean | undefined =>
    nodeJobs(rules, phase, heard).settled;
  const jobs = (guests: number, drained: boolean) => ({ guests, drained });
  assert.equal(word("up", undefined), false, "nothing heard since then, or since the head began");
  assert.equal(word("up", { jobs: jobs(0, false) }), false, "does not know yet");
  assert.equal(word("up", { jobs: jobs(2, true) }), false, "jobs are left");
  assert.equal(word("up", { jobs: jobs(0, true) }), true);
  const withOwn = { jobs: { ...jobs(0, true), own: 2, closed: true } };
  assert.equal(jobsWord(nodeJobs(rules, "up", withOwn)), "draining, 2 jobs left");
  assert.equal(
    word("up", { jobs: { ...jobs(0, true), closed: false } }),
    false,
    "knows only of a failed check",
  );
  assert.equal(word("up", {}), true, "its agent runs no jobs");
  for (const phase of ["down", "lost", "new", "kernel"] as const)
    assert.equal(word(phase, { jobs: jobs(2, false) }), true, phase);
});

test("job rules are summarized in short texts", () => {
  assert.equal(jobsWord({ guests: 4 }), undefined);
  assert.equal(
    jobsWord({ drained: { ...said, evicts: false }, guests: 1, settled: false }),
    "draining, 1 job left",
  );
  assert.equal(jobsWord({ drained: { ...said, evicts: false }, blocked: true, settled: true }), "drained");
  assert.equal(jobsWord({ blocked: true, limit: 3 }), "blocked");
  assert.equal(jobsWord({ limit: 3 }), "at most 3");
  assert.equal(changeText({ kind: "limit", limit: 1 }), "accepts at most 1 job from other nodes");
});

test("a job limit must fit in a gossip entry", () => {
  checkChange({ kind: "limit", limit: 1023 });
  assert.throws(() => checkChange({ kind: "limit", limit: 1024 }), /0 to 1023/);
});
