import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { batchUnitTests, ownProcessMarker } from "../../runner/batches.ts";
import { execute } from "../../runner/execute.ts";
import { openRecord } from "../../runner/record.ts";
import { summaryText } from "../../runner/report.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

const job = (name: string) => ({ name, step: "step", cores: 1, needs: [] });
const passing = 'test("passes", () => {});';

function runTogether(t: TestContext, ...bodies: string[]) {
  const directory = temporaryDirectory(t);
  const files = bodies.map((body, at) => {
    const file = join(directory, `file${at}.mjs`);
    writeFileSync(file, `import { after, beforeEach, mock, test } from "node:test";\n${body}`);
    return file;
  });
  return execute({ ...job("batch"), files }, {}, t.signal);
}

test("unit tests are batched by folder, except marked files, and each file runs once", () => {
  const large = Array.from({ length: 12 }, (_, at) => `test/unit/a/large/${at}.test.ts`);
  const [marked, client] = ["test/unit/a/marked.test.ts", "test/interop/client.test.ts"];
  const names = [client, ...large, "test/unit/a/small/x.test.ts", marked, "test/unit/a/y.test.ts"];
  const jobs = batchUnitTests(names.map(job), (file) => (file === marked ? ownProcessMarker : ""));
  assert.deepEqual(
    jobs.map(({ name }) => name),
    [client, "test/unit/a/large/ (12 files)", "test/unit/a/ (2 files)", marked],
  );
  assert.deepEqual(jobs.flatMap(({ name, files }) => files ?? name).toSorted(), names.toSorted());
});

test("the files of a batch share a process, but not their hooks", async (t) => {
  const { passed, failed, output } = await runTogether(
    t,
    `globalThis.log = []; beforeEach(() => log.push("each")); after(() => log.push("after")); await 0; ${passing}`,
    'log.push("loaded"); test("prints", () => console.log(log.join()));',
  );
  assert.deepEqual([passed, failed], [2, 0]);
  assert.match(output, /^each,after,loaded$/m);
});

for (const [fault, body, cause] of [
  ["has a failing test", 'test("a", () => { throw new Error("the cause"); });', /the cause/],
  ["does not load", 'throw new Error("the cause");', /the cause/],
  ["has a failing hook", `after(() => { throw new Error("the cause"); }); ${passing}`, /the cause/],
  ["has no test", "", /has run no test/],
  ["changes the environment", `process.env.LEFT = "1"; ${passing}`, /has changed LEFT/],
  ["changes the directory", 'test("a", () => process.chdir("/proc"));', /has changed the working directory/],
] as const)
  test(`a file that ${fault} is named, and the next file still runs`, async (t) => {
    const outcome = await runTogether(t, body, 'test("next", () => {});');
    assert.equal(outcome.failed, 1);
    assert.match(outcome.output, /✔ next/);
    for (const pattern of [/file0\.mjs/, cause]) assert.match(summaryText([outcome]), pattern);
  });

test("a batch fails if test.only leaves out its later files", async (t) => {
  const { failed, output } = await runTogether(t, 'test.only("a", () => {});', passing);
  assert.equal(failed, 1);
  assert.match(output, /file1\.mjs has run no test/);
});

test("a file or a batch that fails and leaves a timer running ends after its last test", async (t) => {
  const body = `const real = setTimeout;
    globalThis.setTimeout = (run, ms) => real(run, ms > 60_000 ? 100 : ms);
    test("leaks", () => { setInterval(() => {}, 100); throw new Error("the cause"); });
    test("slow", () => new Promise((resolve) => real(resolve, 400)));`;
  const batch = await runTogether(t, body);
  for (const outcome of [batch, await execute(job(batch.job.files[0]), {}, t.signal)]) {
    assert.deepEqual([outcome.passed, outcome.failed], [1, 1]);
    assert.match(outcome.output, /left these open: .*Timeout/);
    assert.match(summaryText([outcome]), /the cause/);
  }
});

test("a file gets neither the mocks nor the random state of an earlier one", async (t) => {
  const prints = `import { seededBytes } from "${import.meta.resolve("../../support/general/seed.ts")}";
    console.log("state", Math.abs(-1), Date.now() > 0, seededBytes(4).toString("hex")); ${passing}`;
  const mocks = 'mock.method(Math, "abs", () => 7); mock.timers.enable({ apis: ["Date"] });';
  const { output } = await runTogether(t, prints + mocks, prints);
  const [first, second] = output.match(/^state .*/gm);
  assert.equal(second, first);
});

test("the pass of a batch does not count for other files under the same name", async (t) => {
  const file = join(temporaryDirectory(t), "record");
  const outcome = await runTogether(t, passing);
  openRecord(file, false).add(outcome, "inputs");
  const { outcomeOf } = openRecord(file, false);
  assert.equal(outcomeOf(outcome.job, "inputs")?.passed, 1);
  assert.equal(outcomeOf({ ...outcome.job, files: ["other"] }, "inputs"), undefined);
});

test("a batch fails if a file ends the process with status 0, or throws after its tests", async (t) => {
  for (const code of ["process.exit(0)", "setTimeout(() => { throw new Error(); }, 50)"])
    assert.equal((await runTogether(t, passing, `test("a", () => void ${code});`, passing)).failed, 1, code);
});
