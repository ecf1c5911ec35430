import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { acceleratorFor, kvmFiles } from "../../runner/accelerator.ts";
import { execute } from "../../runner/execute.ts";
import { type Job, planRun } from "../../runner/plan.ts";
import { summaryText } from "../../runner/report.ts";
import { type Outcome, runJobs } from "../../runner/schedule.ts";
import { givesSecondTries, withSecondTries } from "../../runner/second-try.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { scaled } from "../../support/general/time-limit.ts";

const files = [
  "test/unit/netboot/dhcp/codec.test.ts",
  "test/interop/dhcp-clients.test.ts",
  "test/boot/rack.test.ts",
  "test/boot/proxy.full.test.ts",
  "test/boot/one-core/proxy-http.test.ts",
];
const planned = (patterns: string[], full = false) =>
  planRun(files, { patterns, level: full ? "full" : "ci" }).jobs.map(({ name }) => name);
const images = ["image/debian-13", "image/busybox"];
const { signal } = new AbortController();
const job = (name: string, cores = 1, needs: string[] = []): Job => ({ name, step: "step", cores, needs });
const outcome = (of: Job, failed = 0, endMs = 0): Outcome => {
  return { job: of, passed: 1 - failed, failed, skipped: 0, startMs: 0, endMs, output: "" };
};

test("CI has every file except the long scenarios", () => {
  const missing = (names: string[]) => files.filter((file) => !names.includes(file));
  assert.deepEqual(missing(planned([])), ["test/boot/proxy.full.test.ts"]);
  assert.deepEqual(missing(planned([], true)), []);
  assert.ok(planned([]).includes("static/lint"));
});

test("a pattern selects matching files and the images they need", () => {
  assert.deepEqual(planned(["dhcp"]), [files[1], files[0]]);
  assert.deepEqual(planned(["./test/unit/**/*.test.ts"]), [files[0]]);
  assert.deepEqual(planned(["proxy"]), [...images, files[4]]);
  assert.deepEqual(planned(["proxy"], true), [...images, files[3], files[4]]);
  assert.deepEqual(planned(["proxy.full"]), [...images, files[3]]);
  assert.deepEqual(planRun(files, { patterns: ["rack", "typo"], level: "default" }).unmatched, ["typo"]);
});

test("a quick run has only static checks and unit tests, whatever its patterns match", () => {
  const quick = (...patterns: string[]) => {
    const { jobs, unmatched } = planRun(files, { patterns, level: "quick" });
    return { names: jobs.map(({ name }) => name), unmatched };
  };
  assert.deepEqual(quick().names, [...planned(["static/"]), files[0]]);
  assert.deepEqual(quick("dhcp"), { names: [files[0]], unmatched: [] });
  assert.deepEqual(quick("rack", "image/"), { names: [], unmatched: ["rack", "image/"] });
});

test("boots start before the other test files", () => {
  const order = (full: boolean) => planned(["dhcp-clients", "rack"], full).slice(images.length);
  assert.deepEqual(order(false), [files[2], files[1]]);
  assert.deepEqual(order(true), [files[2], files[1]]);
});

test("the arm64 image is built only for the test that boots it", () => {
  const withArm = [...files, "test/boot/arm64.full.test.ts"];
  const isBuilt = (patterns: string[], level): boolean =>
    planRun(withArm, { patterns, level }).jobs.some(({ name }) => name === "image/debian-13-arm64");
  assert.deepEqual([isBuilt([], "ci"), isBuilt(["proxy"], "full")], [false, false]);
  assert.deepEqual([isBuilt([], "full"), isBuilt(["arm64"], "default")], [true, true]);
});

test("long scenarios get a longer time limit, and a job that passes its limit fails", async () => {
  const limit = (pattern: string, full: boolean) =>
    planRun(files, { patterns: [pattern], level: full ? "full" : "default" }).jobs.at(-1)?.timeoutMinutes;
  assert.deepEqual(
    [limit("rack", false), limit("rack", true), limit("proxy.full", false)],
    [undefined, 150, 150],
  );
  const hung = await execute(
    { ...job("hung"), command: ["/bin/sleep", "60"], timeoutMinutes: 0.001 },
    {},
    signal,
  );
  assert.deepEqual([hung.failed, hung.output], [1, "exited with SIGTERM\n"]);
});

test("each unit test has a time limit, alone and in a batch, and the next test still runs", async (t) => {
  const limited = planRun(files, { patterns: [], level: "ci" }).jobs.filter((each) => each.testSeconds > 0);
  assert.deepEqual(
    limited.map(({ name }) => name),
    [files[0]],
  );
  const file = join(temporaryDirectory(t), "sample.test.ts");
  writeFileSync(
    file,
    `import { test } from "node:test";
    test("hangs", ({ signal }) => new Promise(() => {
      const timer = setInterval(() => {}, 1000);
      signal.onabort = () => clearInterval(timer);
    }));
    test("next", { timeout: Infinity }, () => {});`,
  );
  for (const batch of [{}, { files: [file] }]) {
    const { passed, failed, output } = await execute({ ...job(file), ...batch, testSeconds: 1 }, {}, signal);
    assert.deepEqual([passed, failed], [1, 1]);
    assert.match(output, new RegExp(`timed out after ${scaled(1000)}ms`));
  }
});

test("only failed boot and interop files get a second try, one at a time", async () => {
  const failed = [
    job("test/boot/flaky"),
    job("test/interop/broken"),
    job("test/unit/a"),
    job("test/compat/a"),
    job("image/a"),
    job("test/boot/unbuilt", 1, ["image/a"]),
  ];
  const first = [outcome(job("test/boot/good")), ...failed.map((each) => outcome(each, 1))];
  const log: string[] = [];
  const run = async (each: Job) => {
    log.push(each.name);
    await nextTurn();
    log.push("end");
    return { ...outcome(each, Number(each === failed[1])), firstFailure: ["the cause"] };
  };
  const text = summaryText(await withSecondTries(first, run, signal));
  assert.deepEqual(log, ["test/boot/flaky", "end", "test/interop/broken", "end"]);
  assert.match(
    text,
    /\nFlaky .*\n {2}test\/boot\/flaky\n {4}the cause\n\nFailed:\n {2}test\/interop\/broken\n/,
  );
  assert.match(text, /\n2 passed, 5 failed, 0 skipped$/);
  assert.deepEqual(await withSecondTries(first, run, AbortSignal.abort()), first);
});

test("both runs of CI give second tries, and a pattern without a level does not", () => {
  const gives = (level, ...patterns: string[]) => givesSecondTries({ level, patterns });
  assert.deepEqual(
    [gives("default"), gives("ci"), gives("ci", "dhcp"), gives("default", "dhcp")],
    [true, true, true, false],
  );
});

test("a test file outside every suite is an error", () => {
  assert.throws(
    () => planRun(["test/new/a.test.ts"], { patterns: [], level: "default" }),
    /test\/new\/a\.test\.ts/,
  );
});

test("jobs share the cores, wait for what they need, and fail if that failed", async () => {
  const running = new Set<string>();
  const started: string[] = [];
  const jobs = [job("image"), job("boot", 1, ["image"]), job("a", 0.5), job("b", 0.5), job("wide", 4)];
  const outcomes = await runJobs(jobs, {
    cores: 2,
    signal,
    onOutcome: () => undefined,
    run: async (each) => {
      started.push([...running.add(each.name)].join("+"));
      await nextTurn();
      running.delete(each.name);
      return outcome(each, Number(each.name === "image"));
    },
  });
  assert.deepEqual(started, ["image", "image+a", "image+a+b", "wide"]);
  assert.deepEqual(
    outcomes.filter(({ failed }) => failed > 0).map((each) => each.job.name),
    ["image", "boot"],
  );
});

/** Returns the jobs that have started at first, and after each of three idle periods, on two cores. */
async function startsWhileIdle(jobs: Job[]): Promise<string[]> {
  const started: string[] = [];
  const seen: string[] = [];
  const end = Promise.withResolvers<void>();
  let idle = Promise.withResolvers<void>();
  const run = runJobs(jobs, {
    cores: 2,
    signal,
    onOutcome: () => undefined,
    untilIdle: () => (idle = Promise.withResolvers()).promise,
    run: async (each) => {
      started.push(each.name);
      await end.promise;
      return outcome(each, 0);
    },
  });
  while (seen.length < 4) {
    await nextTurn();
    seen.push(started.join(" "));
    idle.resolve();
  }
  end.resolve();
  assert.equal((await run).length, jobs.length);
  return seen;
}

test("each time the processor is idle, one more job starts, up to 1.5 times the cores", async () => {
  const jobs = [
    job("a", 2),
    job("b", 0.5),
    job("wide", 2),
    job("c", 0.5),
    job("d", 0.5),
    job("all", Infinity),
  ];
  assert.deepEqual(await startsWhileIdle(jobs), ["a", "a b", "a b c", "a b c"]);
});

test("an idle processor starts no boot beyond the cores, but does start other jobs", async () => {
  const boot = (name: string, cores: number): Job => ({ ...job(name, cores), step: "boots" });
  const jobs = [boot("rack", 2), boot("node", 1), job("client", 0.5)];
  assert.deepEqual(await startsWhileIdle(jobs), ["rack", "rack client", "rack client", "rack client"]);
});

test("small jobs do not keep a wide one waiting", async () => {
  const started: string[] = [];
  const ends = new Map<string, () => void>();
  let idle = Promise.withResolvers<void>();
  void runJobs([job("a"), job("b"), job("wide", 2), job("c")], {
    cores: 2,
    signal,
    onOutcome: () => undefined,
    untilIdle: () => (idle = Promise.withResolvers()).promise,
    run: (each) => {
      started.push(each.name);
      return new Promise((resolve) => void ends.set(each.name, () => resolve(outcome(each))));
    },
  });
  for (const step of [() => idle.resolve(), () => ends.get("a")?.(), () => idle.resolve()]) {
    step();
    await nextTurn();
  }
  assert.deepEqual(started, ["a", "b", "wide"]);
});

test("a file that fails, crashes or has no test counts as failed", async (t) => {
  const directory = temporaryDirectory(t);
  const counts = async (body: string) => {
    const file = join(directory, "sample.test.ts");
    writeFileSync(file, `import { test } from "node:test";\n${body}`);
    const { passed, failed, skipped } = await execute(job(file), {}, signal);
    return [passed, failed, skipped];
  };
  assert.deepEqual(await counts('test("a", () => {}); test.skip("b");'), [1, 0, 1]);
  assert.deepEqual(await counts('test("a", () => {}); test("b", () => { throw 1; });'), [1, 1, 0]);
  assert.deepEqual(await counts('process.kill(process.pid, "SIGKILL");'), [0, 1, 0]);
  assert.deepEqual(await counts(""), [0, 1, 0]);
  const missing = await execute({ ...job("check"), command: [join(directory, "absent")] }, {}, signal);
  assert.deepEqual([missing.passed, missing.failed], [0, 1]);
});

test("the summary lists the ten slowest jobs and ends with the counts", () => {
  const outcomes = Array.from({ length: 12 }, (_, at) =>
    outcome(job(`job${at}`), Number(at === 0), at * 1000),
  );
  const text = summaryText(outcomes);
  assert.deepEqual(text.match(/(?<=\d s {2}job)\d+/g), ["11", "10", "9", "8", "7", "6", "5", "4", "3", "2"]);
  assert.match(text, /Failed:\n {2}job0\n[^]*\n11 passed, 1 failed, 0 skipped$/);
});

test("the summary repeats why a file failed, without the stack", async (t) => {
  const file = join(temporaryDirectory(t), "sample.test.ts");
  const tests = 'test("good", () => {}); test("bad", () => { throw new Error("the cause"); });';
  writeFileSync(file, `import { test } from "node:test";\n${tests}`);
  const text = summaryText([await execute(job(file), {}, signal)]);
  assert.match(text, /Failed:\n[^]*✖ bad[^]*Error: the cause\n/);
  assert.doesNotMatch(text, /good|^\s+at /m);
});

test("a long failure hides no later one in the summary, which says that it is cut", async (t) => {
  const file = join(temporaryDirectory(t), "sample.test.ts");
  const long = 'test("long", () => { throw new Error("line\\n".repeat(40)); });';
  const short = 'test("short", () => { throw new Error("the cause"); });';
  writeFileSync(file, `import { test } from "node:test";\n${long}\n${short}`);
  const text = summaryText([await execute(job(file), {}, signal)]);
  assert.match(text, /✖ long[^]*\(27 more lines in the output above\)\n[^]*✖ short[^]*Error: the cause\n/);
  assert.equal(text.match(/more lines/g).length, 1);
});

test("the total of a continued run leaves out the pause", () => {
  const during = (startMs: number, endMs: number) => ({ ...outcome(job("a"), 0), startMs, endMs });
  assert.match(
    summaryText([during(90_000, 92_000), during(0, 5000), during(1000, 3000), during(4000, 6000)]),
    / 8\.0 s {2}in total/,
  );
});

test("labs use KVM only in listed files that exist, and long scenarios in the shared labs are emulated", () => {
  const rack = "test/boot/rack.test.ts";
  assert.deepEqual([acceleratorFor(rack, false), acceleratorFor(rack, true)], ["auto", "tcg"]);
  assert.equal(acceleratorFor("test/boot/two-heads.full.test.ts", false), "tcg");
  for (const file of kvmFiles) assert.ok(existsSync(join(import.meta.dirname, "../../..", file)), file);
});

test("a small job uses the room beside a boot, and never delays the next boot", async () => {
  const ends = new Map();
  const run = (of: Job) => new Promise((resolve) => ends.set(of.name, () => resolve(outcome(of))));
  const jobs = [job("boot 1", 1.5), job("boot 2", 1.5), job("medium"), job("a", 0.5), job("b", 0.5)];
  const all = runJobs(jobs, { cores: 2, run, signal, onOutcome: () => undefined });
  const startedAfter = async (...names: string[]) => {
    for (const name of names) ends.get(name)();
    await nextTurn();
    return [...ends.keys()].join(", ");
  };
  assert.equal(await startedAfter(), "boot 1, a");
  assert.equal(await startedAfter("boot 1"), "boot 1, a, boot 2");
  assert.equal(await startedAfter("a"), "boot 1, a, boot 2, b");
  await startedAfter("boot 2", "b");
  await startedAfter("medium");
  await all;
});
