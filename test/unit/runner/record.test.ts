import assert from "node:assert/strict";
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { inputDigest, readSources } from "../../runner/inputs.ts";
import { openRecord } from "../../runner/record.ts";
import { summaryText } from "../../runner/report.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { until } from "../../support/general/until.ts";
import { repository } from "./repository.ts";

test("an interrupted --full continues with the files that have not passed, and counts them all", async (t) => {
  const cwd = temporaryDirectory(t);
  await repository(cwd);
  const main = join(import.meta.dirname, "../../runner/main.ts");
  const run = (...words: string[]) =>
    execa(process.execPath, [main, "--full", ...words], {
      cwd,
      reject: false,
      env: { NODE_TEST_CONTEXT: undefined },
    });
  const log = join(cwd, "dist/ran");
  const ran = () => (existsSync(log) ? readFileSync(log, "utf8").trim().split(" ").toSorted() : []);

  writeFileSync(join(cwd, "dist/broken"), "");
  const first = run();
  let output = "";
  first.stdout.on("data", (text) => (output += text));
  await until("two files have ended", () => /fails\.test/.test(output) && /passes\.test/.test(output));
  first.kill("SIGINT");
  assert.equal((await first).exitCode, 130);

  for (const file of [join(cwd, "dist/broken"), log]) rmSync(file);
  const second = await run();
  assert.deepEqual([second.exitCode, ran()], [0, ["fails", "hangs"]]);
  assert.match(
    second.stdout,
    /^Continuing: [^]*Slowest:[^]*passes\.test[^]*\n11 passed, 0 failed, 0 skipped$/,
  );

  rmSync(log);
  await run("passes");
  assert.deepEqual(ran(), ["passes"]);
  assert.match((await run("--restart", "--list")).stdout, /hangs/);
  assert.doesNotMatch((await run("--list")).stdout, /test\/unit/);
});

test("--ci continues from the default run and counts both, but the default run repeats everything", async (t) => {
  const cwd = temporaryDirectory(t);
  await repository(cwd);
  mkdirSync(join(cwd, "test/fuzz"));
  writeFileSync(
    join(cwd, "test/fuzz/later.test.ts"),
    'import { test } from "node:test"; test("it", () => {});',
  );
  const main = join(import.meta.dirname, "../../runner/main.ts");
  const run = async (...words: string[]) =>
    (await execa(process.execPath, [main, ...words], { cwd, env: { NODE_TEST_CONTEXT: undefined } })).stdout;
  assert.match(await run(), /\n9 passed, 0 failed, 0 skipped$/);
  rmSync(join(cwd, "dist/ran"));
  assert.match(await run("--ci"), /later\.test[^]*\n12 passed, 0 failed, 0 skipped$/);
  assert.ok(!existsSync(join(cwd, "dist/ran")));
  assert.match(await run("--list"), /passes\.test/);
  assert.doesNotMatch(await run("--ci", "--list"), /later\.test/);
  // A pass without the long scenarios does not count for a run with them.
  assert.match(await run("--full", "--list"), /later\.test/);
});

test("the summary of a continued run names the flaky files of the earlier one", (t) => {
  const record = () => openRecord(file, false);
  const file = join(temporaryDirectory(t), "record");
  const job = { name: "test/boot/a.test.ts", step: "boots", cores: 1, needs: [] };
  const outcome = { job, passed: 2, failed: 0, skipped: 0, startMs: 0, endMs: 5, output: "" };
  record().add({ ...outcome, failed: 1 }, "inputs");
  record().add({ ...outcome, firstFailure: ["the cause"] }, "inputs");
  assert.match(
    summaryText([record().outcomeOf(job, "inputs")]),
    /\nFlaky .*\n {2}test\/boot\/a\.test\.ts\n {4}the cause\n[^]*\n2 passed, 0 failed, 0 skipped$/,
  );
});

test("an edit, a new or removed file of the product and another seed each change the inputs, and staging does not", async (t) => {
  const cwd = temporaryDirectory(t);
  assert.equal(readSources(cwd), undefined);
  await repository(cwd);
  mkdirSync(join(cwd, "test/boot"));
  writeFileSync(join(cwd, "test/boot/a.test.ts"), "");
  const digest = (env = {}) => inputDigest("test/boot/a.test.ts", readSources(cwd)!, cwd, env);
  const changes = (file: string) => {
    const before = digest();
    appendFileSync(join(cwd, file), "\n");
    return digest() !== before;
  };
  const files = ["new", "new", "scripts/provision", "dist/ignored", "test/unit/passes.test.ts", "README.md"];
  assert.deepEqual(files.map(changes), [true, true, true, false, false, false]);
  assert.notEqual(digest({ PROVISION_TEST_SEED: "2" }), digest());
  assert.equal(digest({ PROVISION_TEST_TIME_FACTOR: "2" }), digest());
  const uncommitted = digest();
  await execa("git", ["add", "."], { cwd });
  assert.equal(digest(), uncommitted);
  rmSync(join(cwd, "new"));
  assert.notEqual(digest(), uncommitted);
});

test("a boot test runs again after a change of the product, or of a file that it can read", async (t) => {
  const cwd = temporaryDirectory(t);
  const files = {
    "test/boot/a.test.ts": 'import "../support/lab.ts"; read("docs", "tutorial.md");',
    "test/support/lab.ts": 'start(driver("lab-driver.ts"));',
    "test/support/lab-driver.ts": "",
    "test/support/job.c": "",
    "docs/tutorial.md": "See other.md.",
    "server/main.ts": "",
    "test/boot/b.test.ts": "",
    "test/support/other.ts": "",
    "docs/other.md": "",
  };
  await repository(cwd);
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, file)), { recursive: true });
    writeFileSync(join(cwd, file), text);
  }
  const inputsOf = (job: string) =>
    Object.keys(files).filter((file) => {
      const before = inputDigest(job, readSources(cwd)!, cwd, {});
      appendFileSync(join(cwd, file), "\n");
      return inputDigest(job, readSources(cwd)!, cwd, {}) !== before;
    });
  assert.deepEqual(inputsOf("test/boot/a.test.ts"), Object.keys(files).slice(0, 6));
  for (const job of ["test/unit/passes.test.ts", "static/types"])
    assert.deepEqual(inputsOf(job), Object.keys(files));
});

test("a record survives an incomplete line, and a later failure cancels a pass", (t) => {
  const directory = temporaryDirectory(t);
  const job = (name: string) => ({ name, step: "step", cores: 1, needs: [] });
  const add = (name: string, failed: number) =>
    openRecord(join(directory, "d.jsonl"), false).add(
      {
        job: job(name),
        passed: 1,
        failed,
        skipped: 0,
        startMs: 0,
        endMs: 5,
        output: "",
      },
      "inputs",
    );
  add("a", 0);
  appendFileSync(join(directory, "d.jsonl"), '\n{"name":');
  add("b", 0);
  add("a", 1);
  const passed = (restart: boolean) =>
    ["a", "b"].filter((name) =>
      openRecord(join(directory, "d.jsonl"), restart).outcomeOf(job(name), "inputs"),
    );
  assert.deepEqual([passed(false), passed(true)], [["b"], []]);
  add("b", 0);
  assert.equal(openRecord(join(directory, "d.jsonl"), false).outcomeOf(job("b"), "other inputs"), undefined);
});
