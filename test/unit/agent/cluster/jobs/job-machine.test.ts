/** Explores every order of a job's messages. In each state, the agent can restart, and any message that is under way can be lost. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { stepJob } from "../../../../../agent/cluster/jobs/job-machine.ts";
import { isOver, newJob } from "../../../../../agent/cluster/jobs/job-state.ts";

const success = { outcome: "exited", status: 0 };

function start(kind: string, all = false) {
  const state = kind === "build" ? { is: "build" } : newJob;
  return {
    kind,
    all,
    state,
    /** The state in the ledger's file. */
    saved: state,
    /** What the record says when the job is over. */
    record: undefined,
    /** The message on the job's channel: `job`, `started`, `failed`, `no-place`, or `running` for an exit to come. */
    channel: undefined,
    /** A copy of the job is still on its way after its channel has broken. */
    isLate: false,
    /** `asking`, or the response that is on its way. */
    question: undefined,
    isTimerSet: false,
    /** `connected`, `reconnecting`, `running` a job at home, or `exited`. */
    client: kind === "build" ? "running" : "connected",
    /** The client's report that is on its way. */
    report: undefined,
    runs: 0,
    /** Something has happened after which the job need not run. */
    isExcused: false,
  };
}

function apply(world, event, changes = {}) {
  const { state, effects } = stepJob(world.state, event, world.kind);
  const next = { ...world, ...changes, state };
  if (world.kind === "detached") next.saved = state;
  for (const effect of effects) {
    if (effect.kind === "askNode") next.question = "asking";
    if (effect.kind === "awaitReport") next.isTimerSet = true;
    if (effect.kind !== "recordEnd" && effect.kind !== "recordHandOver") continue;
    assert.equal(world.record, undefined, "the record ends twice");
    next.record = effect.end?.outcome ?? "handed-over";
  }
  return next;
}

const node = "n002";
const lost = (code: string) => ({ kind: "lost", node, code, reason: "", isLastTry: false, retries: false });

function* placement(world) {
  const { state, client, all } = world;
  if (client !== "connected") return;
  if (state.is === "waiting" && all) yield apply(world, { kind: "spread", nodes: [node] });
  const run = state.is === "all" ? state.runs[0] : undefined;
  if (run?.is === "ended") yield apply(world, { kind: "finished", end: run.end });
  if (all ? !["placing", "queued"].includes(run?.is) : state.is !== "waiting") return;
  yield apply(world, { kind: "sent", node, reservation: 1, nowMs: 0 }, { channel: "job" });
  yield apply(world, { kind: "queued", node });
  if (all) return;
  if (world.kind === "detached") yield apply(world, { kind: "accepted" });
  const runs = world.runs + 1;
  yield apply(world, { kind: "placedHere", node: "n001", nowMs: 0 }, { client: "running", runs });
}

/** The steps without a fault. */
function* progress(world) {
  const { state, channel, question, client, report, runs } = world;
  yield* placement(world);
  if (channel === "job") yield { ...world, channel: "started", runs: runs + 1 };
  if (channel === "started") yield apply(world, { kind: "started", node }, { channel: "running" });
  if (channel === "running")
    yield apply(world, { kind: "exited", node, end: success }, { channel: undefined });
  if (channel === "failed") yield apply(world, { kind: "failed", node, reason: "" }, { channel: undefined });
  if (channel === "no-place") yield apply(world, lost("no-place"), { channel: undefined });
  if (world.isLate) yield { ...world, isLate: false, runs: runs + 1 };
  // The question takes away the reservation of a late copy.
  if (question === "asking") yield { ...world, question: runs > 0 ? "started" : "absent", isLate: false };
  else if (question)
    yield apply(world, { kind: "answered", arrival: question, nowMs: 0 }, { question: undefined });
  if (client === "reconnecting") yield apply(world, { kind: "resumed" }, { client: "connected" });
  if (client === "running") yield { ...world, client: "exited", report: success };
  if (client === "connected" && ["failing", "cancelled", "delivering"].includes(state.is))
    yield apply(world, { kind: "disconnected" }, { client: "exited" });
  if (report) yield apply(world, { kind: "reported", end: report }, { report: undefined });
  if (client === "exited") yield apply(world, { kind: "clientExited" });
  if (world.isTimerSet && !report) yield apply(world, { kind: "reportOverdue" }, { isTimerSet: false });
}

/** The node kills an attached job whose channel breaks. */
const broken = ({ channel, kind, isLate }) => ({
  channel: undefined,
  isLate: isLate || (channel === "job" && kind === "detached"),
});

function restarted(world) {
  const { kind, client, saved } = world;
  const goesOn = kind === "detached" && (world.state.isAccepted === true || client === "reconnecting");
  const next = ["running", "exited"].includes(client) ? client : goesOn ? "reconnecting" : "exited";
  const isExcused = world.isExcused || next !== "reconnecting";
  const loaded = { ...world, ...broken(world), state: JSON.parse(JSON.stringify(saved)) };
  const event = { kind: "agentRestarted", home: "n001", isClientAlive: next !== "exited" };
  return apply(loaded, event, { client: next, question: undefined, isTimerSet: false, isExcused });
}

function* faults(world) {
  const { state, kind, channel, question, client } = world;
  const excused = { isExcused: true };
  yield restarted(world);
  if (kind !== "detached") yield { ...world, saved: state };
  if (channel) yield apply(world, lost("broken"), { ...broken(world), ...(kind !== "detached" && excused) });
  if (channel === "job") {
    yield { ...world, channel: "no-place", ...(world.all && excused) };
    yield { ...world, channel: "failed", ...excused };
  }
  if (channel === "job" && kind === "detached")
    yield apply(
      world,
      { kind: "unsaved", reason: "" },
      { channel: undefined, ...(!state.isAccepted && excused) },
    );
  if (question) yield { ...world, question: "silent" };
  if (question) yield { ...world, question: "unknown", ...excused };
  if (world.report) yield { ...world, report: undefined };
  if (client !== "exited") yield apply(world, { kind: "disconnected" }, { client: "exited", ...excused });
  if (kind !== "build" && state.is !== "here") yield apply(world, { kind: "stopped", signal: 15 }, excused);
  if (state.is === "waiting" && client === "connected" && !world.all) {
    const event = { kind: "nowhere", reason: "", isAway: true, nowMs: 0 };
    yield apply(world, event, state.isAccepted ? {} : excused);
  }
}

function check(world): void {
  const { runs, record, isLate, isExcused, state, kind } = world;
  const context = JSON.stringify(world);
  assert.ok(runs + Number(isLate) <= 1, `the job can run twice: ${context}`);
  assert.equal(isOver(state), record !== undefined, context);
  if (record === "not-started") assert.equal(runs + Number(isLate), 0, `the record is untrue: ${context}`);
  if (record === "handed-over" || (record === "exited" && kind !== "build")) assert.equal(runs, 1, context);
  if (record !== undefined && !isExcused && kind !== "build")
    assert.equal(runs, 1, `it has not run: ${context}`);
}

/** Returns the states in which the agent was restarted. */
function explore(first): string[] {
  const worlds = new Map([[JSON.stringify(first), first]]);
  const predecessors = new Map<string, string[]>();
  for (const [key, world] of worlds) {
    check(world);
    if (isOver(world.state)) continue;
    const steps = [...progress(world)];
    for (const next of steps) predecessors.getOrInsert(JSON.stringify(next), []).push(key);
    for (const next of [...steps, ...faults(world)]) worlds.getOrInsert(JSON.stringify(next), next);
  }
  const ending = new Set(worlds.keys().filter((key) => isOver(worlds.get(key).state)));
  for (const key of ending) for (const earlier of predecessors.get(key) ?? []) ending.add(earlier);
  assert.deepEqual(
    worlds.keys().find((key) => !ending.has(key)),
    undefined,
    "the job is stuck",
  );
  return [
    ...new Set(worlds.values().flatMap(({ state }) => (isOver(state) ? [] : [String(state.is)]))),
  ].sort();
}

for (const [name, first, states] of [
  ["a detached job", start("detached"), "cancelled failing here sent unconfirmed vanished waiting"],
  ["an attached job", start("attached"), "cancelled delivering failing here remote sent vanished waiting"],
  ["a job of --all", start("attached", true), "all cancelled delivering waiting"],
  ["a build", start("build"), "build vanished"],
] as const) {
  test(`${name} runs at most once and gets a true record, whatever is lost or restarted in any state`, () => {
    assert.deepEqual(explore(first).join(" "), states);
  });
}

function after(kind: string, events) {
  return events.reduce((state, event) => stepJob(state, event, kind).state, newJob);
}

const nowhere = (seconds: number, isAway = true) => ({
  kind: "nowhere",
  reason: "r",
  isAway,
  nowMs: 1000 * seconds,
});
const queued = { kind: "queued" };

test("a detached job waits without a limit while its nodes are away, but not for nodes that can never take it", () => {
  assert.equal(after("detached", [queued, nowhere(0), nowhere(86_400)]).is, "waiting");
  assert.equal(after("detached", [queued, nowhere(0), nowhere(3600), nowhere(3601, false)]).is, "waiting");
  assert.equal(after("detached", [queued, nowhere(0, false), nowhere(60, false)]).is, "failing");
});

test("an attached job waits for a minute, which any living node resets", () => {
  assert.equal(after("attached", [queued, nowhere(0), nowhere(59)]).is, "waiting");
  assert.deepEqual(after("attached", [queued, nowhere(0), nowhere(60)]).end, {
    outcome: "not-started",
    reason: "r",
  });
  assert.equal(after("attached", [queued, nowhere(0), queued, nowhere(100), nowhere(159)]).is, "waiting");
});

test("a new job, and a task, are refused at once if no node can take them", () => {
  for (const kind of ["attached", "detached"]) assert.equal(after(kind, [nowhere(0)]).is, "failing");
  assert.equal(after("part", [queued, nowhere(0)]).is, "failing");
});

test("a job whose node stays silent for ten minutes is lost, and is not sent again", () => {
  const sent = [{ kind: "sent", node, reservation: 1, nowMs: 0 }, lost("broken")];
  const silent = (nowMs: number) =>
    after("detached", [...sent, { kind: "answered", arrival: "silent", nowMs }]);
  assert.equal(silent(599_000).is, "unconfirmed");
  assert.match(silent(600_000).end.reason, /it may have started/);
});
