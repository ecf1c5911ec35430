import assert from "node:assert/strict";
import { ProblemLedger } from "../../../../server/admin/notifications/ledger.ts";
import { messageAbout } from "../../../../server/admin/notifications/message.ts";
import { problemFinder } from "../../../../server/admin/use-cases/problem-finder.ts";
import { systemClock } from "../../../../server/base/lib/clock.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { Components } from "../../../../server/state/host/components.ts";
import { healthScene } from "../../../support/nodes/health-scene.ts";
import { provision } from "../../cli/in-process.ts";
import { serveDashboard } from "../dashboard/dashboard-fixture.ts";

export const array = (name, level, state, working) => ({
  name,
  level,
  state,
  devices: 3,
  working,
  bytes: 1e9,
  created: false,
});

export const storageWith = (fields = {}) => ({
  arrays: [],
  filesystems: [],
  refusals: [],
  disks: [],
  done: [],
  ...fields,
});

/** Returns a head with three running nodes, and a reader for each of its reports. `extra` is more configuration. */
export async function problemScene(t, extra = "") {
  // A drain would be a second problem beside the one that a test causes.
  const head = await serveDashboard(t, `health: { drain: false }\n${extra}`);
  const { core } = head;
  const visitor = await head.logIn();
  const nodes = healthScene(core);
  const log = { ...silentLog, reportsTo: core.workMonitor };
  core.log = log;
  // These would compile the agent, and wait for the dashboard's next snapshot.
  const updates = t.mock.method(core.liveUpdates, "stateOf", async () => undefined);
  // The test image is old, which is a reminder on the dashboard.
  t.mock.method(core.useCases.images, "list", () => []);
  let revision = 0;
  t.mock.method(core.jobRules, "revision", () => revision++);
  let aheadMs = 0;
  t.mock.method(systemClock, "nowMs", () => Date.now() + aheadMs);
  let components = new Components([], log);
  core.setRunning({
    ...core.running(),
    components: () => components.statuses(),
    problems: () => components.problems(),
    isUnchecked: (problem) => components.isUnchecked(problem),
  });
  for (const name of ["n1", "n2", "n3"]) await nodes.report(name);

  const finder = problemFinder(core, core.useCases.problems);
  let elapsedMs = 0;
  let ledger = new ProblemLedger([], elapsedMs, silentLog, () => undefined);
  const nodeOf = (name) => core.directory.byName(name) ?? assert.fail(name);
  return {
    ...head,
    ...nodes,
    log,
    updates,
    nodeOf,
    record: (name, event) =>
      core.tracker.record({ ...core.tracker.subjectOf(nodeOf(name)), atMs: systemClock.nowMs(), ...event }),
    passMinutes: (minutes) => {
      aheadMs += minutes * 60_000;
      core.recoveryHistory.pass(minutes * 60_000);
    },
    /** Makes these the head's components. They count as started, but open no socket. */
    use: async (...list) => {
      components = new Components(
        list.map((each) => ({ ...each, start: async () => {} })),
        log,
      );
      await components.start(async () => {});
    },
    check: () => provision(["status", "--check", "--config", core.config.file]),
    attention: async () => /id="attention-title".*?<\/section>/s.exec((await visitor.get("/")).text)[0],
    /** Starts the notifications with the open problems that an earlier head has stored. */
    restore: (records) => (ledger = new ProblemLedger(records, elapsedMs, silentLog, () => undefined)),
    /** Returns the message that an hour in the present state causes, if any. */
    message: async () => {
      const problems = await finder.all();
      for (const stepMs of [0, 6000, 3_600_000]) {
        elapsedMs += stepMs;
        ledger.update(problems, finder.isUnknown, { elapsedMs, wallMs: elapsedMs });
      }
      const changes = ledger.unsent();
      ledger.sent(changes);
      return changes.length === 0 ? undefined : messageAbout(changes, ledger.openCount(), "pc1");
    },
  };
}
