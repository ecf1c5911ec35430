import assert from "node:assert/strict";
import { test } from "node:test";
import { backupComponent } from "../../../../server/admin/schedules/database.ts";
import { ReportWatch, watchLimits } from "../../../../server/admin/use-cases/report-watch.ts";
import { monotonicClock } from "../../../../server/base/lib/clock.ts";
import { every } from "../../../../server/base/os/every.ts";
import { until } from "../../../support/general/until.ts";
import { problemScene } from "./problem-scene.ts";

const [n1, n2] = [{ id: 1 }, { id: 2 }];

function watched(t) {
  const watch = new ReportWatch();
  const time = { nowMs: 0 };
  t.mock.method(monotonicClock, "nowMs", () => time.nowMs);
  return {
    watch,
    time,
    kinds: (node = n1, phase = "up", others = []) =>
      watch.problemsOf(node, phase, others).map(({ kind }) => kind),
    /** Calls `step` every two seconds, as heartbeats arrive. */
    during: (ms, step) => {
      for (const endMs = time.nowMs + ms; time.nowMs < endMs; time.nowMs += 2000) step();
    },
  };
}

test("a node has a problem if it ignores the requests for a report, and none while it delivers them", (t) => {
  const { watch, during, kinds } = watched(t);
  during(watchLimits.reportMs - 2000, () => watch.replied(n1, "report"));
  assert.deepEqual(kinds(), []);
  during(600_000, () => {
    watch.replied(n1, "wait");
    watch.replied(n2, "report");
    watch.reported(n2);
  });
  assert.deepEqual([kinds(n1), kinds(n2), kinds(n1, "lost")], [["unreported"], [], []]);
  watch.reported(n1);
  assert.deepEqual(kinds(), []);
});

test("neither the queue of a restarted head nor an outage makes a report overdue", (t) => {
  const { watch, during, kinds, time } = watched(t);
  during(600_000, () => watch.replied(n1, "wait"));
  watch.replied(n1, "report");
  time.nowMs += 3_600_000;
  watch.replied(n1, "report");
  assert.deepEqual(kinds(), []);
});

test("a head that is working through a backlog blames no node, but only for a limited time", (t) => {
  const { watch, during, kinds, time } = watched(t);
  const storm = () => {
    for (const node of [n1, n2]) watch.replied(node, "report");
    if (time.nowMs % 20_000 === 0) watch.reported(n2);
  };
  during(watchLimits.longestMs - 2000, storm);
  assert.deepEqual(kinds(), []);
  during(6000, storm);
  assert.deepEqual([kinds(n1), kinds(n2)], [["unreported"], []]);
});

test("files are behind if they stay the same, but not if they follow a stream of changes", (t) => {
  const { watch, during, kinds, time } = watched(t);
  during(watchLimits.filesMs + 4000, () => {
    watch.hasFiles(n1, "old", "new");
    watch.hasFiles(n2, `v${time.nowMs}`, `v${time.nowMs + 2000}`);
  });
  assert.deepEqual([kinds(n1), kinds(n2), kinds(n1, "up", [{ kind: "update" }])], [["files-behind"], [], []]);
  watch.hasFiles(n1, "old", undefined);
  assert.deepEqual(kinds(), ["files-behind"]);
  watch.hasFiles(n1, "new", "new");
  assert.deepEqual(kinds(), []);
});

test("a node without live updates is never behind", (t) => {
  const { watch, during, kinds } = watched(t);
  during(600_000, () => watch.hasFiles(n1, "old", undefined));
  assert.deepEqual(kinds(), []);
});

test("a refused system is a problem for as long as it keeps trying", (t) => {
  const { watch, kinds, time } = watched(t);
  watch.refused(n1, "10.0.0.7");
  assert.deepEqual([kinds(n1, "new"), kinds(n1, "up")], [["unreported"], []]);
  time.nowMs += watchLimits.refusalMs;
  assert.deepEqual(kinds(n1, "new"), []);
});

test("a restarted head announces the end of a problem only after it has checked again", async (t) => {
  const { core, log, use, restore, message, passMinutes, nodeOf } = await problemScene(t);
  const { id } = nodeOf("n1");
  const stored = (key, fields) => ({ key, text: key, startedAtMs: 0, sent: 0, ...fields });
  restore([
    stored("head backup ", { kind: "backup", subject: "", component: "schedules" }),
    stored("head task cannot tidy up", { kind: "task", subject: "cannot tidy up" }),
    stored(`${id} files-behind `, { kind: "files-behind", subject: "", nodeId: id, node: "n1" }),
  ]);
  await use(backupComponent(core.useCases, log));
  const firstRun = Promise.withResolvers();
  const loop = every(
    { intervalMs: 3_600_000, now: true, log, failure: "cannot tidy up" },
    () => firstRun.promise,
  );
  t.after(() => (firstRun.resolve(), loop.stop()));
  core.reportWatch.hasFiles({ id }, "old", "new");
  passMinutes(60);
  assert.equal(await message(), undefined);

  const ended = async () => (await message()).ended.map(({ kind }) => kind);
  await core.useCases.backups.create("automatic");
  assert.deepEqual(await ended(), ["backup"]);
  firstRun.resolve();
  await until("the first run has ended", () => core.workMonitor.untried.size === 0);
  assert.deepEqual(await ended(), ["task"]);
  core.reportWatch.hasFiles({ id }, "new", "new");
  assert.deepEqual(await ended(), ["files-behind"]);
});

test("why names the address at which a refused node runs, and does not take it for a machine that is off", async (t) => {
  const { core, record, nodeOf } = await problemScene(t);
  record("n1", { kind: "stopping" });
  core.useCases.nodeReports.refusedAt(nodeOf("n1"), "10.0.0.7");
  const { summary, tryNext } = await core.useCases.diagnose.why("n1");
  assert.match(summary, /^n1 cannot come up: it runs at 10\.0\.0\.7, which is not its address/);
  assert.doesNotMatch(tryNext.join(), /power/);
});
