import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { agendaOf } from "../../runner/agenda.ts";
import { budgetMsAfter, chooseForBudget, longTestNotes, withinBudget } from "../../runner/budget.ts";
import { execute } from "../../runner/execute.ts";
import { parseOptions } from "../../runner/options.ts";
import { outcomeText, summaryText } from "../../runner/report.ts";
import { runAll } from "../../runner/run.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { until } from "../../support/general/until.ts";

/** A boot test keeps both cores busy, and one in `one-core/` only one. */
const long = (name: string, seconds: number | undefined, isOutdated = false) => ({
  file: `test/boot/${name}.full.test.ts`,
  seconds,
  isOutdated,
});
const several = (prefix: string, count: number, seconds: number, isOutdated = false) =>
  Array.from({ length: count }, (_, at) => long(`${prefix}${at}`, seconds, isOutdated));
const commits = Array.from({ length: 100 }, (_, at) => `commit ${at}`);
const choose = (tests, commit = "commit") =>
  chooseForBudget(tests, commit).map(({ name }) => name.slice("test/boot/".length, -".full.test.ts".length));

test("outdated tests come first, and others fill the rest of the budget", () => {
  const tests = [...several("current", 5, 100), long("changed", 150, true)];
  for (const commit of commits.slice(0, 20))
    assert.match(choose(tests, commit).join(" "), /^changed current\d current\d$/);
});

test("a test that is too long or has never passed is not chosen", () => {
  assert.deepEqual(choose([long("slow", 481, true), long("new", undefined, true), long("fits", 380)]), [
    "fits",
  ]);
});

test("tests share the budget only as far as they can run side by side", () => {
  assert.equal(choose(several("one-core/a", 5, 240)).length, 2);
  assert.equal(choose(several("one-core/a", 5, 190)).length, 4);
  assert.equal(choose([long("one-core/a", 240), long("b", 240)]).length, 1);
});

test("the choice depends only on the commit, and reaches every test although the outdated ones fill the budget", () => {
  const tests = [...several("outdated", 4, 300, true), ...several("current", 3, 300)];
  assert.deepEqual(choose(tests), choose(tests.toReversed()));
  const chosen = commits.flatMap((commit) => choose(tests, commit));
  assert.equal(new Set(chosen).size, tests.length);
  assert.ok(chosen.filter((name) => name.startsWith("outdated")).length > 60);
});

test("only --ci without a pattern has a budget, whose tests wait for no image that the short tests have built", () => {
  const tests = [long("a", 60, true), { file: "test/boot/rack.test.ts", seconds: 60, isOutdated: false }];
  const files = tests.map(({ file }) => file);
  const budgeted = (...args: string[]) =>
    agendaOf(files, parseOptions(args, {}), tests, "commit").budgeted.map((job) => [
      job.name,
      job.long,
      job.needs,
    ]);
  assert.deepEqual(budgeted("--ci"), [
    [files[0], true, []],
    [files[1], true, []],
  ]);
  assert.deepEqual(budgeted("--ci", "--subject", "nodes"), [[files[0], true, []]]);
  for (const args of [[], ["--full"], ["--outdated"], ["--ci", "rack"]])
    assert.deepEqual(budgeted(...args), []);
});

test("in CI, only the shared labs have a deadline", () => {
  const files = ["boot/rack", "boot/user-path", "boot/one-core/one-node", "interop/ssh"].map(
    (name) => `test/${name}.test.ts`,
  );
  const withDeadline = (...args: string[]) =>
    agendaOf(files, parseOptions(args, {}), [], "commit")
      .jobs.filter(({ hasDeadline }) => hasDeadline)
      .map(({ name, needs }) => [name, needs]);
  assert.deepEqual(withDeadline("--ci"), [[files[0], []]]);
  for (const args of [[], ["--full"], ["rack"], ["--ci", "rack"], ["--ci", "--subject", "nodes"]])
    assert.deepEqual(withDeadline(...args), []);
});

test("a job with a deadline runs last, unless the run is late, and the summary then names it", async (t) => {
  t.mock.method(console, "log", () => undefined);
  const job = { name: "short", step: "checks", command: ["true"], cores: 1, needs: [] };
  const jobs = [{ ...job, name: "lab", hasDeadline: true, seconds: 900 }, job];
  const runAfter = (minutes: number) => {
    const earlier = [
      { job, passed: 1, failed: 0, skipped: 0, startMs: 0, endMs: minutes * 60_000, output: "" },
    ];
    return runAll(jobs, { budgeted: [], earlier }, parseOptions(["--ci"], {}), undefined, t.signal);
  };
  const results = (outcomes) => outcomes.map((each) => `${each.job.name} ${each.passed} ${each.skipped}`);
  assert.deepEqual(results(await runAfter(40)), ["short 1 0", "lab 1 0"]);
  const late = await runAfter(65);
  assert.deepEqual(results(late), ["short 1 0", "lab 0 1"]);
  assert.match(summaryText(late), /for lack of time:\n {2}lab\n/);
});

test("on a slow machine, the budget stops what runs and starts nothing that would not fit", async (t) => {
  const keepAlive = setInterval(() => undefined, 1000);
  t.after(() => clearInterval(keepAlive));
  const started: string[] = [];
  const run = withinBudget(2000, async (job, signal) => {
    started.push(job.name);
    if (job.name !== "fails") await once(signal, "abort");
    const output = job.name === "fails, then hangs" ? "✖ a test (5ms)\n" : "exited with SIGTERM\n";
    return { job, passed: 0, failed: 1, skipped: 0, startMs: 0, endMs: 0, output };
  });
  const start = (name: string, seconds = 0) => run({ name, seconds, step: "boots", cores: 1, needs: [] });
  const outcomes = await Promise.all([
    start("slow"),
    start("fails"),
    start("fails, then hangs"),
    start("long", 3),
  ]);
  outcomes.push(await start("late", 1));
  assert.deepEqual(started, ["slow", "fails", "fails, then hangs"]);
  assert.deepEqual(
    outcomes.map(({ passed, failed, skipped }) => `${passed} ${failed} ${skipped}`),
    ["0 0 1", "0 1 0", "0 1 0", "0 0 1", "0 0 1"],
  );
  assert.match(outcomeText(outcomes[0], false), /^skip .* slow: stopped at the end of the budget$/);
});

test("a test that fails only because the budget has stopped it counts as skipped", async (t) => {
  const directory = temporaryDirectory(t);
  const [file, ready] = [join(directory, "sample.test.ts"), join(directory, "ready")];
  writeFileSync(
    file,
    `import fs from "node:fs"; import { test } from "node:test";
    test("it", () => new Promise((_, fail) => {
      const timer = setInterval(() => {}, 1000);
      process.once("SIGTERM", () => fail(new Error("the lab is gone"), clearInterval(timer)));
      fs.writeFileSync("${ready}", "");
    }));`,
  );
  const run = withinBudget(500, (job, end) => {
    const stop = new AbortController();
    until("the test runs", () => end.aborted && existsSync(ready)).finally(() => stop.abort());
    return execute(job, {}, stop.signal);
  });
  const { failed, skipped } = await run({ name: file, step: "boots", cores: 1, needs: [] });
  assert.deepEqual([failed, skipped], [0, 1]);
});

test("the summary counts the tests that CI leaves out, and names the command that runs them", () => {
  const tests = [long("a", 600, true), long("b", 600), long("c", 30, true), long("new", undefined, true)];
  assert.deepEqual(longTestNotes(tests), [
    "Long tests: 3 of 4 out of date",
    "  2 too long for CI's budget, 1 of them out of date",
    "  1 never passed, so CI does not start them:",
    "    boot/new.full",
    "  The last passes of those that are out of date add up to 11 min",
    "  To run those that are out of date: sudo scripts/test --outdated",
  ]);
});

test("the budget ends with CI's hour", () => {
  assert.deepEqual(
    [40, 55, 70].map((minutes) => budgetMsAfter(minutes * 60_000) / 60_000),
    [8, 5, 0],
  );
});
