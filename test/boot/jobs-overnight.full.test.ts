import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { RecordedJob } from "../../common/job-records.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { outcomeOf, recordsOfUser, summaryOf } from "../support/jobs/job-outcomes.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { labJobs } from "../support/lab/lab-jobs.ts";
import { stopHead } from "../support/lab/lab-root.ts";

// A user leaves jobs on two nodes with one core each. The agent of n001 restarts, and n002 loses power.
const rack = bootLab(`overnight-${process.pid}`);
const { lab, on, paths, provision, waitForPhase } = rack;
const directory = join(paths.home, "ada/night");
const at = (file: string): string => join(directory, file);

/** A job prints numbered lines until the file `stage` has reached its own stage. It then notes their number, and ends as it is told. */
const program = `#!/bin/sh
echo "$(uname -n) $MEXEC_JOB" >>"$1.start"
count=1
echo "$1 1"
until read -r stage <stage && [ "$stage" -ge "$2" ]; do
  sleep 5
  count=$((count + 1))
  echo "$1 $count"
done
echo "$count" >"$1.end"
[ "$3" != KILL ] || kill -KILL $$
exit "$3"
`;

const stages = { loggedOut: 1, headAway: 2, powerLost: 3, drained: 4, never: 5 };

/** `ending` is the last argument of the program. */
type Job = { name: string; home: string; flags: string; stage: number; outcome: string; ending: string };

function group(name: string, home: string, flags: string, stage: number, outcomes: string[]): Job[] {
  return outcomes.map((outcome, index) => {
    const ending = outcome === "signalled 9" ? "KILL" : (/\d+/.exec(outcome)?.[0] ?? "0");
    return { name: `${name}${index + 1}`, home, flags, stage, outcome, ending };
  });
}

const [ok, failed, killed, lost] = ["exited 0", "exited 3", "signalled 9", "lost"];
const onNode = (node: string): string => `--nodes ${node} --memory 8M`;
const wholeNode = `${onNode("n001")} --cores 1`;

/** The first job holds the core of n001, so the jobs `queued` and `stranded` wait until the power has failed. */
const jobs = [
  ...group("holder", "n001", wholeNode, stages.powerLost, [ok]),
  ...group("queued", "n001", wholeNode, stages.powerLost, [ok, failed]),
  ...group("long", "n001", onNode("n001"), stages.powerLost, [ok, killed]),
  ...group("doomed", "n001", onNode("n002"), stages.powerLost, [lost, lost]),
  ...group("local", "n001", onNode("n001"), stages.headAway, [ok]),
  ...group("remote", "n001", onNode("n002"), stages.headAway, [ok, failed]),
  ...group("endless", "n001", "--timeout 20s", stages.never, ["timeout"]),
  ...group("short", "n001", "", stages.loggedOut, [failed, killed, failed, ...Array<string>(12).fill(ok)]),
  ...group("orphan", "n002", onNode("n001"), stages.powerLost, [ok, failed]),
  ...group("stranded", "n002", wholeNode, stages.powerLost, [lost]),
  ...group("resident", "n002", onNode("n002"), stages.powerLost, [lost]),
];
const tasks = ["task1", "task2", "task3", "task4"];
const waitsForCore = ({ name }: Job): boolean => /^(?:queued|stranded)/.test(name);

const linesOf = (file: string): string[] =>
  existsSync(at(file)) ? readFileSync(at(file), "utf8").split("\n").slice(0, -1) : [];
const idOf = (name: string): string => linesOf(`${name}.id`)[0];
const reach = (stage: number): void => writeFileSync(at("stage"), `${stage}\n`);
const records = (): Promise<RecordedJob[]> => recordsOfUser(paths.socket, "ada");

/** Logs in with SSH, runs a script, and logs out. */
const asAda = (node: string, script: string) =>
  lab("ssh", node, "--user", "ada", "--", `cd night && ${script}`);
const outputOf = async (node: string, script: string): Promise<string> =>
  expectSuccess(await asAda(node, script), [node, script]).stdout;

/** Polls until `pending` returns no line. */
async function waitOut(what: string, pending: () => string[] | Promise<string[]>): Promise<void> {
  const isDone = async () => (await pending()).length === 0 || undefined;
  await eventually(what, 400, isDone, async () => (await pending()).join("\n"));
}

/** Waits until the head has the records of these jobs in a state. */
function waitForState(state: RecordedJob["state"], some: readonly { name: string }[]): Promise<void> {
  return waitOut(`records are ${state}`, async () => {
    const states = new Map((await records()).map((record) => [record.id, record.state]));
    return some.flatMap(({ name }) =>
      states.get(idOf(name)) === state ? [] : [`${name}: ${states.get(idOf(name))}`],
    );
  });
}

const waitForFiles = (suffix: string, some: readonly { name: string }[]): Promise<void> =>
  waitOut(`the files *.${suffix}`, () =>
    some.map(({ name }) => `${name}.${suffix}`).filter((file) => linesOf(file).length === 0),
  );

/** Waits until the jobs that run through the whole night have each printed two more lines, and the others still wait. */
async function expectWorkToContinue(): Promise<void> {
  const late = jobs.filter(({ stage }) => stage === stages.powerLost);
  const running = late.filter((job) => !waitsForCore(job));
  const count = ({ name }: Job): number => linesOf(`mexec-${idOf(name)}.out`).length;
  const counts = running.map(count);
  // A node writes the output of a running job only when it flushes its cache.
  await waitOut("jobs continue to print", async () => {
    for (const node of ["n001", "n002"]) await on(node, "sync; sleep 5");
    return running.filter((job, index) => count(job) < counts[index] + 2).map(({ name }) => name);
  });
  await waitForState("running", [...running, { name: "list" }]);
  await waitForState("waiting", late.filter(waitsForCore));
}

/** Collects what `lab down` would delete. */
async function diagnosis(): Promise<string> {
  const ofNode = async (node: string): Promise<string> =>
    (await rack.nodeOf(node)).phase === "up"
      ? `${node}:\n${await on(node, "timeout 60 mps --all 2>&1; journalctl -b -u provision-agent -n 60 --no-pager")}`
      : `${node} is not up`;
  const files = `grep -H . *.id *.start *.end; tail -n 2 mexec-*.out; tail -n 30 ${paths.headLog}`;
  const parts = await Promise.allSettled([
    records().then((all) => all.map((record) => JSON.stringify(record)).join("\n")),
    execa("sh", ["-c", files], { cwd: directory, reject: false }).then(({ stdout }) => stdout),
    ofNode("n001"),
    ofNode("n002"),
  ]);
  return parts.map((part) => (part.status === "fulfilled" ? part.value : String(part.reason))).join("\n\n");
}

/** Declares a test that continues the earlier ones, and adds the diagnosis to its failure. */
function step(title: string, body: () => Promise<void>): void {
  test(title, timeLimit(1800), async () => {
    try {
      await body();
    } catch (cause) {
      throw new Error(`${cause.message}\n\n${await diagnosis()}`, { cause });
    }
  });
}

before(async () => {
  const options = ["--nodes", "2", "--firmware", "bios", "--memory", "1024", "--image-store", imageStore];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  expectSuccess(await lab("add-user", "ada"), ["lab add-user"]);
  mkdirSync(directory);
  writeFileSync(at("job"), program, { mode: 0o755 });
  writeFileSync(at("tasks"), tasks.map((name) => `./job ${name} ${stages.powerLost} 0\n`).join(""));
  reach(0);
  await execa("chown", ["-R", `--reference=${join(paths.home, "ada")}`, directory]);
  for (const node of ["n001", "n002"]) {
    await eventually(`${node} knows both nodes`, 180, async () => {
      const { members } = JSON.parse(await on(node, `mon --once --json || echo '{"members":[]}'`));
      return members.filter(({ name, state }) => name.startsWith("n00") && state === "alive")[1];
    });
  }
}, timeLimit(2400));

after(() => lab("down"));

step("a user submits 30 detached jobs and a list in a home on NFS, and logs out", async () => {
  assert.equal(jobs.length, 30);
  const [holder, ...others] = jobs;
  const submit = ({ name, flags, stage, ending }: Job): string =>
    `mexec --detach ${flags} ./job ${name} ${stage} ${ending} >${name}.id`;
  const from = (node: string): string[] => others.filter(({ home }) => home === node).map(submit);
  assert.equal(await outputOf("n001", `stat -f -c %T . && ${submit(holder)}`), "nfs");
  await waitForFiles("start", [holder]);
  await outputOf("n002", from("n002").join(" && "));
  await outputOf("n001", [...from("n001"), "mexec --detach --memory 8M --list tasks >list.id"].join(" && "));
  assert.equal(new Set([...jobs.map(({ name }) => idOf(name)), idOf("list")]).size, 31);
});

step("jobs end, fail and time out after the logout", async () => {
  reach(stages.loggedOut);
  await waitForState(
    "ended",
    jobs.filter(({ name }) => /^(?:short|endless)/.test(name)),
  );
  await waitForFiles(
    "start",
    jobs.filter((job) => job.outcome !== "timeout" && !waitsForCore(job)),
  );
  await expectWorkToContinue();
});

step("jobs end while the head is away, and their records arrive later", async () => {
  const ending = jobs.filter(({ stage }) => stage === stages.headAway);
  // The NFS server outlives a head that is killed.
  expectSuccess(await lab("head", "kill"), ["lab head kill"]);
  try {
    reach(stages.headAway);
    await waitForFiles("end", ending);
  } finally {
    expectSuccess(await lab("head", "start"), ["lab head start"]);
  }
  await waitForState("ended", ending);
});

step("jobs continue through a restart of the head and its NFS server", async () => {
  await stopHead(rack);
  expectSuccess(await lab("head", "start"), ["lab head start"]);
  await expectWorkToContinue();
});

step("running and waiting jobs survive a restart of the agent", async () => {
  await on("n001", "systemctl restart provision-agent");
  const ids = jobs.filter(({ stage }) => stage === stages.powerLost).map(({ name }) => idOf(name));
  await waitOut("mps lists the jobs again", async () => {
    const listed = JSON.parse(await on("n001", "mps --all --json || echo '[]'"));
    return ids.filter((id) => !listed.some((job) => job.id === id));
  });
  await expectWorkToContinue();
});

step("the other jobs end after n002 has lost power", async () => {
  expectSuccess(await lab("power", "n002", "off"), ["lab power off"]);
  await waitForPhase("n002", 120, "lost");
  expectSuccess(await lab("power", "n002", "on"), ["lab power on"]);
  reach(stages.powerLost);
  await waitForPhase("n002", 900, "up");
  await waitForState("ended", [...jobs, { name: "list" }]);
});

step("every job has exactly one true record", async () => {
  const all = await records();
  const recordOf = (name: string): RecordedJob => all.find(({ id }) => id === idOf(name));
  assert.equal(all.length, jobs.length + 1);
  const facts = jobs.map(({ name, home, stage, ending, outcome }) => {
    const starts = linesOf(`${name}.start`).map((line) => line.split(" "));
    const [nodes, ids] = [0, 1].map((field) => starts.map((fields) => fields[field]));
    const hasEnded = linesOf(`${name}.end`).length > 0;
    return { name, home, command: `./job ${name} ${stage} ${ending}`, outcome, nodes, ids, hasEnded };
  });
  const claims = jobs.map(({ name }) => {
    const record = recordOf(name);
    const { id, home, command, nodes } = record;
    const [outcome, ids] = [outcomeOf(record), nodes.map(() => id)];
    return { name, home, command: command.join(" "), outcome, nodes, ids, hasEnded: /\d/.test(outcome) };
  });
  assert.deepEqual(claims, facts);
  assert.deepEqual(linesOf("stranded1.start"), []);

  const list = recordOf("list");
  assert.deepEqual([outcomeOf(list), list.home], [ok, "n001"]);
  for (const name of tasks) {
    assert.equal(linesOf(`${name}.end`).length, 1, name);
    for (const line of linesOf(`${name}.start`)) assert.ok(list.nodes.includes(line.split(" ")[0]), line);
  }
  for (const record of all) {
    const { user, uid, cpuSeconds, peakMemoryBytes, submittedAtMs, startedAtMs, endedAtMs } = record;
    assert.deepEqual([user, uid, record.directory], ["ada", statSync(directory).uid, "/home/ada/night"]);
    const times = [
      statSync(at("job")).mtimeMs,
      submittedAtMs,
      startedAtMs ?? submittedAtMs,
      endedAtMs,
      Date.now(),
    ];
    assert.deepEqual(
      times,
      times.toSorted((a, b) => a - b),
      `the times of ${record.id}`,
    );
    if (record.outcome !== lost)
      assert.ok(cpuSeconds > 0 && peakMemoryBytes > 0, `the usage of ${record.id}`);
  }
});

step("no line of a surviving job's output is lost, and a failure adds one", async () => {
  const printedBy = (name: string): string[] =>
    Array.from({ length: Number(linesOf(`${name}.end`)[0]) }, (_, index) => `${name} ${index + 1}`);
  for (const { name, outcome } of jobs.filter((job) => job.outcome !== lost)) {
    const lines = linesOf(`mexec-${idOf(name)}.out`);
    if (outcome !== ok) assert.match(lines.pop() ?? "", /^mexec: /, `the last line of ${name}`);
    if (outcome !== "timeout") assert.deepEqual(lines, printedBy(name));
  }
  const report = JSON.parse(await outputOf("n001", "mexec --list tasks --dry-run --json"));
  assert.deepEqual(
    report.tasks.map(({ log }) => linesOf(log.replace("/home/ada/night/", ""))),
    tasks.map(printedBy),
  );
});

step("the user sees the same records on the head and on the node that has rebooted", async () => {
  const expected = summaryOf(await records());
  const { uid, gid } = statSync(directory);
  const onHead = await labJobs(rack).run("mps", ["--ended", "--json"], { uid, gid });
  assert.deepEqual(summaryOf(JSON.parse(expectSuccess(onHead, ["mps"]).stdout)), expected);
  await eventually(
    "the agent of n002 answers",
    180,
    async () => (await asAda("n002", "mps")).exitCode === 0 || undefined,
  );
  assert.deepEqual(summaryOf(JSON.parse(await outputOf("n002", "mps --ended --json"))), expected);
  assert.equal((await asAda("n002", `mps --wait ${idOf("orphan2")}`)).exitCode, 3);
});

step("drain waits for a job on its home node, and a power-off then loses nothing", async () => {
  const job = { name: "attached" };
  const login = asAda("n002", `mexec --nodes n002 ./job ${job.name} ${stages.drained} 0`);
  try {
    await waitForFiles("start", [job]);
    const early = await provision("drain", "n002", "--timeout", "30");
    assert.equal(early.exitCode, 1, early.stdout + early.stderr);
    const refused = await asAda("n002", "timeout 60 mexec --nodes n002 touch refused");
    assert.match(refused.stderr, /drain/);
    assert.ok(refused.exitCode !== 0 && !existsSync(at("refused")), "a drained node has started a job");
  } finally {
    reach(stages.drained);
  }
  expectSuccess(await provision("drain", "n002", "--timeout", "300"), ["drain"]);
  assert.equal(linesOf(`${job.name}.end`).length, 1);
  // The login gets its result first, because SSH would otherwise wait for minutes for the dead node.
  expectSuccess(await login, ["the attached job"]);
  expectSuccess(await lab("power", "n002", "off"), ["lab power off"]);
  const id = linesOf(`${job.name}.start`)[0].split(" ")[1];
  const record = await eventually("the job's record has ended", 400, async () =>
    (await records()).find((each) => each.id === id && each.state === "ended"),
  );
  assert.equal(outcomeOf(record), ok);
});
