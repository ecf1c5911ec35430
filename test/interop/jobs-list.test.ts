import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it, test } from "node:test";
import { execa } from "execa";
import type { JobRecord } from "../../agent/cluster/jobs/job-record.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { longTest } from "../support/general/long-test.ts";
import { appendTo, ListDirectory } from "../support/jobs/task-list.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** `mexec --list` on three whole agents with one core each. Needs root and a C compiler. */
let cluster: ClusterRack;
/** n001 has 8 slots for its own jobs, and each other node takes 2. */
const slots = 12;

before(async () => {
  cluster = await createClusterRack(3, { jobLimit: 2 });
  await start(1, 2, 3);
});

after(async () => {
  await cluster.dispose();
});

async function start(...ids: number[]): Promise<void> {
  for (const id of ids) cluster.start(id, "/dev/null");
  for (const id of [1, 2, 3]) await cluster.knows(id, "1:alive 2:alive 3:alive");
  for (const node of ["n002", "n003"])
    await until(
      `${node} runs a job`,
      async () => (await cluster.run(1, "mexec", ["-Nn", node, "true"])).exitCode === 0,
    );
}

async function jobs(): Promise<JobRecord[]> {
  return JSON.parse((await cluster.run(1, "mps", ["--all", "--json"])).stdout) as JobRecord[];
}

const onCluster = (...lines: string[]): ListDirectory => new ListDirectory(cluster, lines);
const withoutAgent = (...lines: string[]): ListDirectory =>
  new ListDirectory(cluster, lines, { PROVISION_AGENT_SOCKET: "/nonexistent" });
const waitFor = (file: string): string => `until [ -e ${file} ]; do sleep 0.3; done`;
const sleepers = (): number => cluster.processes("sleep\u000061402").length;

describe("the text of a list", timeLimit(170), () => {
  it("can have CRLF, a byte order mark, comments, blank lines and equal lines", async () => {
    const list = withoutAgent(
      "\uFEFFecho a >>ran\r",
      "\r",
      "  # echo no >>ran \\",
      "echo a >>ran",
      "echo 'b #' >>ran",
    );
    assert.equal((await list.run()).exitCode, 0);
    assert.deepEqual(list.lines("ran").toSorted(), ["a", "a", "b #"]);
    const { tasks } = await list.report();
    assert.deepEqual(
      tasks.map(({ line }) => line),
      [1, 4, 5],
    );
    assert.equal(new Set(tasks.map(({ log }) => log)).size, 3);
  });

  it("is checked completely before a task starts", async () => {
    const list = withoutAgent(
      "touch ran",
      "echo a \\",
      "sleep 1 & ",
      "# one\recho b",
      `: ${"x".repeat(131_070)}`,
      "echo \\&",
    );
    const { stderr, exitCode } = await list.run();
    assert.equal(exitCode, 2);
    assert.match(
      stderr,
      /line 2 ends with a backslash.*\n.*line 3 ends with &.*\n.*line 4 contains a carriage.*\n.*line 5 is longer.*\n.*4 lines are invalid/,
    );
    list.write("list", Buffer.from("touch ran\n", "utf16le"));
    assert.match((await list.run()).stderr, /NUL byte/);
    for (const options of ["true", "--all", "--list list", "--jobs 2049"])
      assert.equal((await list.run(options)).exitCode, 2, options);
    assert.deepEqual(readdirSync(list.path), ["list"]);
  });

  it("cannot have lines that would succeed without doing their work", async () => {
    const invalid = [
      ["false &> log", "contains &>"],
      ["echo 'a' &>>log", "contains &>"],
      ["false & # comment", "ends with &"],
      ...["cd data", "export A=1", "A='b c' # d", "set -e", "wait"].map((line) => [line, "has no effect"]),
    ];
    const valid = [
      `bash -c 'a &>log' "&>" \\&>log # &> &`,
      "a &&>log",
      "a 2>&1 & b \\ #; wait",
      "cd data && a",
      "A='b c' d",
      "cdo a",
    ];
    const list = withoutAgent(...invalid.map(([line = ""]) => line), ...valid);
    const { stderr, exitCode } = await list.run("--dry-run");
    assert.equal(exitCode, 2);
    assert.match(stderr, /: 8 lines are invalid/);
    for (const [index, [, error]] of invalid.entries())
      assert.ok(stderr.includes(`line ${index + 1} ${error}`), stderr);
  });

  it("can come from standard input or a pipe, which no task reads", async () => {
    const list = withoutAgent("cat >>ran", "echo a >>ran");
    assert.equal((await list.bash("cat list | mexec --list -")).exitCode, 0);
    assert.match((await list.bash("mexec --list <(cat list)")).stderr, /2 in earlier runs/);
    assert.deepEqual(list.lines("ran"), ["a"]);
    const empty = await list.bash("mexec --list - --json");
    assert.deepEqual(
      [empty.exitCode, JSON.parse(empty.stdout)],
      [0, { done: 0, failed: 0, left: 0, tasks: [] }],
    );
  });
});

describe("a further run", timeLimit(170), () => {
  it("recognizes tasks after an edit, and --dry-run changes nothing", async () => {
    const list = withoutAgent("echo a >>ran", "echo b >>ran");
    assert.equal((await list.run("--dry-run")).stdout, "echo a >>ran\necho b >>ran");
    assert.deepEqual(readdirSync(list.path), ["list"]);
    await list.run("-j1");
    list.write("list", "echo c >>ran\necho b >>ran\necho a >>ran\necho a >>ran\n");
    assert.equal((await list.run("--dry-run --fresh")).stdout.split("\n").length, 4);
    assert.equal((await list.run("--dry-run")).stdout, "echo c >>ran\necho a >>ran");
    await list.run("-j1");
    await list.run("-j1 --fresh");
    assert.equal(list.lines("ran").join(""), "abcacbaa");
  });

  it("repeats tasks that failed or were killed, and keeps their previous logs", async () => {
    const list = withoutAgent("cat input # \u001B[2J", "test -e input || kill -KILL $$");
    const { stderr, exitCode } = await list.run();
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /line 1: exited with status 1 on localhost: cat input # \?\[2J .*\n.*line 2: killed by signal 9/,
    );
    list.write("input", "found");
    assert.equal((await list.run()).exitCode, 0);
    const log = (await list.report()).tasks[0]?.log ?? "";
    assert.deepEqual(list.lines(log), ["found"]);
    assert.match(list.lines(log.replace(/log$/, "old")).join(), /No such file/);
  });

  it("repeats the tasks whose records are damaged or cut off", async () => {
    const list = withoutAgent("echo a >>ran", "echo b >>ran", "echo c >>ran");
    await list.run("-j1");
    await list.bash(
      String.raw`sed -i '/\t1\tdone/s/^..../\x00\x00/' list.mexec/journal; truncate -s -1 list.mexec/journal`,
    );
    await list.run("-j1");
    assert.equal(list.lines("ran").join(""), "abcac");
    assert.equal((await list.report()).done, 3);
  });

  it("is refused in another directory, but not after a move, and leaves other journals alone", async () => {
    const list = withoutAgent("touch ran");
    await list.bash("mkdir a && cp list a && cd a && mexec --list list");
    assert.match((await list.bash("mexec --list a/list")).stderr, /from another working directory, .*\/a\n/);
    assert.match((await list.bash("mv a b && cd b && mexec --list list")).stderr, /no task was run/);
    for (const [text, message] of [
      ["notes", /not the journal/],
      ["mexec list\t2\t.", /newer Provision/],
    ] as const) {
      await list.bash(`echo '${text}' >journal`);
      assert.match((await list.run("--output . --fresh")).stderr, message);
      assert.deepEqual(list.lines("journal"), [text]);
    }
  });

  it("is refused while the first runs, and possible after that was killed with its tasks", async () => {
    const list = withoutAgent("test -e second || { timeout 900 sleep 61402 & wait; }");
    const first = list.run();
    await until("the task runs", () => sleepers() === 1);
    const second = await list.bash("ln -s list link && mexec --list link --fresh");
    assert.equal(second.exitCode, 255);
    assert.match(second.stderr, /already running/);
    first.kill("SIGKILL");
    await first;
    await until("the task has ended", () => sleepers() === 0);
    list.write("second");
    assert.equal((await list.run()).exitCode, 0);
  });
});

describe("a list", timeLimit(170), () => {
  it("keeps the tasks at home whose script reads a local directory", async () => {
    const list = onCluster(...Array.from({ length: 6 }, () => "sh count"));
    list.write("count", "sleep 0.2; ls /var/tmp | wc -l\n");
    assert.match((await list.run()).stderr, /\/var\/tmp \(in count\) is not shared/);
    assert.deepEqual(new Set((await list.report()).tasks.map(({ node }) => node)), new Set(["n001"]));
  });

  it("gives the same log at home and on a node, and ends the processes that a task leaves", async () => {
    const list = onCluster(
      'echo "$A"; echo two >/dev/stderr; setsid sleep 61402 >/dev/null 2>&1 & cat; exit 7',
    );
    for (const node of ["n001", "n002"]) {
      await list.run(`--nodes ${node} --env A=one`);
      const [task] = (await list.report()).tasks;
      assert.deepEqual(
        [
          task?.node,
          task?.exitStatus,
          list.lines(task?.log ?? "").map((line) => line.replace(/^mexec: .*, /, "")),
        ],
        [node, 7, ["one", "two", "which was killed"]],
      );
      await until("the background process has ended", () => sleepers() === 0);
    }
  });

  it("waits briefly for background processes, and fails a task that leaves some other than daemons", async () => {
    const check = async (node: string): Promise<void> => {
      const list = onCluster(
        "(timeout 900 sleep 61402 >/dev/null 2>&1 &)",
        "{ sleep 1.2; echo late; } & true",
        "setsid sleep 61402 >/dev/null 2>&1 & true",
      );
      assert.equal((await list.run(`--nodes ${node} --jobs 3`)).exitCode, 1);
      const { tasks } = await list.report();
      const [left = "", late, daemon = ""] = tasks.map(({ log = "" }) => list.lines(log).join());
      assert.deepEqual([tasks.map(({ exitStatus }) => exitStatus), late], [[255, 0, 0], "late"], node);
      assert.match(left, /has left background processes/);
      assert.match(daemon, /has left a daemon/);
    };
    await Promise.all(["n001", "n002"].map(check));
    await until("the processes have ended", () => sleepers() === 0);
  });

  it("starts no task after its working directory was removed", async () => {
    const list = onCluster("rmdir ../work", "pwd");
    const { stderr, exitCode } = await list.bash(
      "mkdir work; cd work; mexec --list $OLDPWD/list --nodes n002 -j1",
    );
    assert.equal(exitCode, 255);
    assert.match(stderr, /line 2 cannot start: cannot find the working directory/);
  });

  it("stops with the reason when the disk of its logs is full", async (t) => {
    const list = onCluster("head -c 200000 /dev/zero", "touch ran");
    const disk = mkdtempSync(join(cluster.place, "disk-"));
    await execa("mount", ["-t", "tmpfs", "-o", "size=64k,mode=1777", "logs", disk]);
    t.after(() => execa("umount", [disk]));
    for (const node of ["n001", "n002"]) {
      const { stderr, exitCode } = await list.bash(
        `rm -rf ${disk}/*; mexec --list list -j1 -n ${node} -o ${disk}`,
      );
      assert.equal(exitCode, 255, stderr);
      assert.match(stderr, /stopping: cannot write the log of line 1: No space left on device/);
    }
    assert.deepEqual(readdirSync(list.path), ["list"]);
  });

  it("runs a long task for each core, and mkill stops it without counting them as done", async () => {
    const list = onCluster(
      ...Array<string>(6).fill(`trap 'exit 0' TERM; echo a ${appendTo("ran")}; sleep 61402 & wait`),
    );
    const running = list.run();
    await until("three tasks run", () => sleepers() === 3);
    const listed = (await jobs()).find(({ command }) => command.join(" ") === "mexec --list list");
    await list.bash(`mkill ${listed?.id}`);
    assert.equal((await running).signal, "SIGTERM");
    assert.deepEqual([list.lines("ran").length, (await list.report()).left], [3, 6]);
    await until("the tasks have ended", () => sleepers() === 0);
  });

  it("kills tasks that ignore an interrupt at the second one", async () => {
    const list = withoutAgent("trap '' INT; timeout 900 sleep 61402; true");
    const running = list.run();
    let messages = "";
    running.stderr.on("data", (chunk: Buffer) => (messages += chunk.toString()));
    await until("the task runs", () => sleepers() === 1);
    running.kill("SIGINT");
    await until("the list has noticed", () => messages.includes("interrupted"));
    running.kill("SIGINT");
    assert.equal((await running).signal, "SIGINT");
    await until("the task has ended", () => sleepers() === 0);
  });

  it("keeps tasks that use local files at home, with one explanation", async () => {
    const list = onCluster(...Array<string>(slots).fill("ls -d /var/tmp"));
    const { stderr } = await list.run(`--jobs ${slots}`);
    assert.equal(stderr.match(/ran on this machine.*\/var\/tmp is not shared/g)?.length, 1, stderr);
    assert.deepEqual(new Set((await list.report()).tasks.map(({ node }) => node)), new Set(["n001"]));
  });

  it("keeps the lines that append to one file on one machine", async () => {
    const machines = async (line: string, options = ""): Promise<(string | undefined)[]> => {
      const list = onCluster(
        ...[1, 2, 3, 4].map((number) => `sleep 0.3; ${line.replaceAll("§", `${number}`)}`),
      );
      list.write("append", 'echo a >>"$NAME.csv"\n');
      const { stderr, exitCode } = await list.run(`--jobs 4 ${options}`);
      assert.equal(exitCode, 0, stderr);
      const names = [...new Set((await list.report()).tasks.map(({ node }) => node))];
      assert.equal(/several lines append to \.\/all\.csv/.test(stderr), names.length === 1, stderr);
      return names;
    };
    for (const line of ["echo § >>all.csv", "echo § | tee -a ./all.csv", "NAME=all sh append"])
      assert.deepEqual(await machines(line), ["n001"], line);
    assert.equal((await machines("echo § >>all.csv", "--nodes n002,n003")).length, 1);
    const own = [
      "echo a >>/dev/null 2>>/dev/stderr",
      "echo a >>§.csv; echo b >>§.csv; echo c >>$$.csv",
      "NAME=§ sh append",
      "mkdir §; (cd §; NAME=all sh ../append)",
      "(cd $(mktemp -dp .); echo a >>all.csv)",
    ];
    assert.equal((await machines(own.join("; "), "--nodes n002,n003")).length, 2);
  });

  it("stops with the reason if its tasks cannot start", async () => {
    const list = onCluster(...Array<string>(50).fill("touch ran"));
    for (const [options, message] of [
      ["--nodes n009", /no available node matches n009/],
      ["--memory 900T", /cannot start: .*needs 943718400 MiB/],
    ] as const) {
      const { stderr, exitCode } = await list.run(options);
      assert.equal(exitCode, 255);
      assert.match(stderr, message);
    }
    assert.equal((await list.report()).left, 50);
  });

  it("counts no task as done whose log or result could not be written", async () => {
    const list = withoutAgent("head -c 2000 /dev/zero", ...Array<string>(40).fill("true"));
    const { stderr, exitCode } = await list.bash("ulimit -f 1; mexec --list list -j1");
    assert.equal(exitCode, 255);
    assert.match(stderr, /cannot write list.mexec\/journal: File too large/);
    const { tasks, done, left } = await list.report();
    assert.deepEqual([tasks[0]?.state, done > 0, left > 0], ["failed", true, true]);
    assert.equal((await list.run()).exitCode, 0);
  });

  it("shows its progress on a terminal", async () => {
    const list = withoutAgent("true", "false", waitFor("gate"));
    const terminal = list.bash("SHELL=/bin/sh script -qc 'mexec --list list' /dev/null");
    let shown = "";
    terminal.stdout.on("data", (chunk: Buffer) => (shown += chunk.toString()));
    await until("the progress line", () => shown.includes("\r1 of 3 done, 1 failed, 1 running, 0:"));
    list.write("gate");
    assert.match((await terminal).stdout, /2 of 3 tasks done, 1 failed, 0 left/);
  });

  it("fails a task that loses its node and has no retry left", async () => {
    const list = onCluster("sleep 61402");
    const running = list.run("--nodes n003 --retry 0");
    await until("the task runs", () => sleepers() === 1);
    await cluster.end(3, "SIGTERM");
    assert.equal((await running).exitCode, 1);
    const [task] = (await list.report()).tasks;
    assert.deepEqual([task?.state, task?.lost, task?.node], ["failed", true, "n003"]);
  });

  it("moves the lines that append to one file together when their node is lost", async () => {
    await cluster.end(3, "SIGTERM");
    await start(3);
    const list = onCluster(...Array<string>(2).fill(`echo a >>ran; ${waitFor("gate")}`));
    const running = list.run("--nodes n002,n003");
    await until("both tasks run", () => list.lines("ran").length === 2);
    const lost = (await jobs()).some(({ node }) => node === "n002") ? 2 : 3;
    await cluster.end(lost, "SIGTERM");
    await until("both tasks run again", () => list.lines("ran").length === 4);
    list.write("gate");
    assert.equal((await running).exitCode, 0);
    const other = lost === 2 ? "n003" : "n002";
    assert.partialDeepStrictEqual((await list.report()).tasks, [{ node: other }, { node: other }]);
    await start(lost);
  });

  it("goes on when a node in --nodes is down, and when the local agent restarts", async () => {
    const list = onCluster(...Array<string>(4).fill(`echo a ${appendTo("ran")}; ${waitFor("gate")}`));
    await cluster.end(3, "SIGTERM");
    await cluster.knows(1, "3:left");
    const running = list.run("--nodes n002,n003");
    await until("a task runs", () => list.lines("ran").length > 0);
    await cluster.end(1);
    list.write("gate");
    await start(1, 3);
    const { stderr, exitCode } = await running;
    assert.equal(exitCode, 0, stderr);
    assert.match(stderr, /waiting: the local agent has stopped/);
    assert.ok((await list.report()).tasks.every(({ node }) => node !== "n001"));
  });
});

/** The tasks of the second and the last third wait at a gate, so that the interrupt and the loss of a node both find some running. */
async function interruptAndLoseNode(count: number): Promise<void> {
  const numbers = Array.from({ length: count }, (_, index) => index + 1);
  const third = Math.floor(count / 3);
  const failing = [1, third, third + 1, 2 * third + 1, count];
  const list = onCluster(
    ...numbers.map((number) => {
      const gate =
        number > 2 * third ? waitFor("after-loss") : number > third ? waitFor("after-interrupt") : ":";
      const work = failing.includes(number) ? "test -e repaired" : "true";
      return `echo ${number} ${appendTo("started")}; ${gate}; ${work} && echo result ${number}`;
    }),
  );
  const started = (): number[] =>
    list
      .lines("started")
      .map(Number)
      .toSorted((left, right) => left - right);
  const run = () => {
    rmSync(join(list.path, "started"), { force: true });
    return list.run(`--jobs ${slots}`);
  };
  /** Each step has its own time limit, so a long list needs no longer one. */
  const untilStarted = async (last: number): Promise<void> => {
    for (let seen = 0; seen < last; seen = started().at(-1) ?? 0)
      await until(`a task after ${seen} starts`, () => (started().at(-1) ?? 0) > seen);
  };

  const first = run();
  await untilStarted(third + slots);
  first.kill("SIGINT");
  assert.equal((await first).signal, "SIGINT");
  const interrupted = await list.report();
  assert.deepEqual([interrupted.done, interrupted.failed], [third - 2, 2]);
  await until("no job is left", async () => (await jobs()).length === 0);

  list.write("after-interrupt");
  const second = run();
  await untilStarted(2 * third + slots);
  await until("n003 runs a task", async () => (await jobs()).some(({ node }) => node === "n003"));
  await cluster.end(3);
  list.write("after-loss");
  const { stderr, exitCode } = await second;
  assert.equal(exitCode, 1, stderr);
  assert.match(stderr, /n003 was lost/);
  assert.deepEqual(
    [...stderr.matchAll(/line (\d+): exited with status 1/g)].map(([, line]) => Number(line)),
    failing,
  );
  assert.deepEqual(
    [...new Set(started())],
    numbers.filter((number) => number > third || failing.includes(number)),
  );

  list.write("repaired");
  assert.equal((await run()).exitCode, 0);
  assert.deepEqual(started(), failing);
  const { tasks } = await list.report();
  assert.deepEqual(
    tasks.map(({ log = "" }) => list.lines(log).join()),
    numbers.map((number) => `result ${number}`),
  );
  assert.ok(["n001", "n002"].every((name) => tasks.some(({ node }) => node === name)));
}

const scenario =
  "gets through an interrupt and a lost node, and a further run does only the five failed tasks";

test(`a list of 60 tasks ${scenario}`, timeLimit(170), () => interruptAndLoseNode(60));

longTest(`a list of 2,000 tasks ${scenario}`, timeLimit(600), async () => {
  await cluster.end(3);
  await start(3);
  await interruptAndLoseNode(2000);
});
