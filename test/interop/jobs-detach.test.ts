import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { execa } from "execa";
import type { JobRecord } from "../../agent/cluster/jobs/job-record.ts";
import type { RecordedJob } from "../../common/job-records.ts";
import { stayingJobs } from "../../server/cli/commands/jobs/staying-jobs.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Two whole agents with one core each. The user is on n001, and n002 takes two remote jobs. Needs root and a C compiler. */
let cluster: ClusterRack;
const user = { uid: 64_001, gid: 64_001 };
const nodes = ["n001", "n002"];

async function startAgents(): Promise<void> {
  for (const id of [1, 2]) cluster.start(id, "/dev/null");
  await cluster.knows(1, "1:alive 2:alive");
  await cluster.knows(2, "1:alive 2:alive");
}

before(async () => {
  cluster = await createClusterRack(2, { jobLimit: 2 });
  await startAgents();
  await until("n002 runs a job", async () => (await bash("mexec -n n002 true")).exitCode === 0);
});

after(async () => {
  await bash("mkill -9 --mine");
  await cluster.dispose();
});

function bash(script: string) {
  const { env } = cluster.command(1, "mexec");
  return execa("bash", ["--norc", "-c", script], {
    cwd: cluster.shared,
    ...user,
    extendEnv: false,
    reject: false,
    stdin: "ignore",
    timeout: scaled(20_000),
    env: { ...env, PATH: `${cluster.place}:/usr/bin:/bin` },
  });
}

async function submit(words: string): Promise<string> {
  const { stdout, stderr, exitCode } = await bash(`echo "$(mexec --detach ${words} 3>&1)"`);
  assert.deepEqual([stderr, exitCode], ["", 0]);
  assert.match(stdout, /^n001:\w+-\d+$/);
  return stdout;
}

async function recordOf(id: string): Promise<RecordedJob> {
  const { stdout, stderr } = await bash(`mps --wait --json ${id}`);
  assert.match(stdout, /^\[/, stderr);
  return (JSON.parse(stdout) as RecordedJob[])[0] as RecordedJob;
}

const shared = (name: string): string => join(cluster.shared, name);
const read = (name: string): string => readFileSync(shared(name), "utf8");
const outputOf = (id: string): string => read(`mexec-${id}.out`);
const gate = (name: string): string => `until [ -e ${name} ]; do sleep 0.05; done`;
const listed = async (): Promise<JobRecord[]> => JSON.parse((await bash("mps --json")).stdout) as JobRecord[];
const states = async (): Promise<string[]> =>
  (await listed()).map(({ id, state }) => `${id} ${state}`).sort();
const resultOf = ({ outcome, status, signal }: RecordedJob): string => `${outcome} ${signal ?? status}`;

/** Uses 0.3 s of CPU time in a child of its shell, and then waits there. */
const busy = `perl -e "1 until (times)[0] > 0.3; open F, qq(>busy-\\$ENV{MEXEC_JOB}); sleep 600"; true`;

describe("a detached job", timeLimit(120), () => {
  for (const node of nodes) {
    it(`on ${node} has its own output file, which gets one line about a failure`, async () => {
      const cases = {
        "sh -c 'echo $MEXEC_JOB'": ["exited 0", "ID\n"],
        "sh -c 'printf part; exit 73'": [
          "exited 73",
          `part\nmexec: job ID exited with status 73 on ${node}\n`,
        ],
        "sh -c 'kill -SEGV $$'": ["signalled 11", `mexec: job ID was killed by SIGSEGV on ${node}\n`],
        "--timeout 0.2 sh -c 'sleep 600; true'": ["timeout 124", `mexec: job ID timed out on ${node}\n`],
        "$'ab\\nsent'": [
          "exited 127",
          `mexec: job ID exited with status 127 on ${node}: cannot run ab sent: No such file or directory\n`,
        ],
      };
      for (const [words, expected] of Object.entries(cases)) {
        const id = await submit(`-n ${node} ${words}`);
        const record = await recordOf(id);
        assert.deepEqual([resultOf(record), outputOf(id).replaceAll(id, "ID")], expected);
        assert.deepEqual([record.nodes, record.directory], [[node], cluster.shared]);
      }
    });

    it(`on ${node} has the CPU time of the processes that mkill has stopped`, async () => {
      const id = await submit(`-n ${node} sh -c '${busy}'`);
      await until("it has computed", () => existsSync(shared(`busy-${id}`)));
      assert.equal((await cluster.run(2, "mkill", ["-9", id], user)).exitCode, 0);
      const record = await recordOf(id);
      assert.equal(resultOf(record), "signalled 9");
      assert.ok(record.cpuSeconds >= 0.3, `${record.cpuSeconds} s`);
    });
  }

  it("fails the next mps --wait of its session, even if it has ended before", async () => {
    writeFileSync(shared("failing"), "exit 5\n");
    for (const [words, status] of [
      ["-n n002 sh -c 'exit 3'", 3],
      ["--list failing", 1],
    ]) {
      const script = `id=$(mexec -d ${words}); until mps --ended $id >/dev/null 2>&1; do sleep 0.05; done
        mps --wait; echo $?; mps --wait; echo $?`;
      writeFileSync(shared("script"), script);
      assert.equal((await bash("setsid --wait sh script")).stdout.trim(), `${status}\n0`);
    }
  });

  it("does not fail a later mps --wait after mkill", async () => {
    const script = `id=$(mexec -d sleep 600); mkill $id; until mps --ended $id >/dev/null 2>&1; do sleep 0.05; done
      mps --wait; echo $?`;
    writeFileSync(shared("script"), script);
    assert.equal((await bash("setsid --wait sh script")).stdout.trim(), "0");
  });

  it("is refused with an input file of its own, but not in a loop that reads one", async () => {
    writeFileSync(shared("input"), "one\ntwo\n");
    const refused = await bash("mexec -d cat <input; echo $?");
    assert.equal(refused.stdout.trim(), "2");
    assert.match(refused.stderr, /cannot read this input/);
    const loop =
      "while read -r word; do id=$(mexec -d echo $word) && mps --wait $id && cat mexec-$id.out; done <input";
    assert.equal((await bash(loop)).stdout.trim(), "one\ntwo");
  });

  it("is refused with --retry, unless it is a list", async () => {
    const { stderr, exitCode } = await bash("mexec -d --retry 1 true");
    assert.deepEqual([exitCode, stderr.includes("--detach --list FILE")], [2, true]);
    assert.equal((await bash("mps --wait $(echo true | mexec -d --retry 1 --list -)")).exitCode, 0);
  });

  it("expands %j and %% in --output, and never appends to a file by default", async () => {
    const id = await submit("-o 'x-%j-%%j-%d' echo one");
    await recordOf(id);
    assert.equal(read(`x-${id}-%j-%d`), "one\n");
    const next = id.replace(/\d+$/, (number) => String(Number(number) + 1));
    writeFileSync(shared(`mexec-${next}.out`), "older\n");
    assert.equal((await recordOf(await submit("echo two"))).id, next);
    assert.deepEqual([outputOf(next), read(`mexec-${next}.1.out`)], ["older\n", "two\n"]);
  });

  it("fails at once, and leaves no file, if it cannot start", async () => {
    const before = readdirSync(cluster.shared);
    const errors = {
      "-n n009": /n009/,
      "--memory 900T": /needs 943718400 MiB/,
      "-o absent/out": /cannot write absent\/out/,
      "-C absent": /cannot change directory to absent/,
      "-n n002 -C /absent": /n002: cannot change directory to \/absent/,
      "-n n002 -o /absent/out": /n002: cannot write \/absent\/out/,
    };
    for (const [words, error] of Object.entries(errors)) {
      const { stdout, stderr, exitCode } = await bash(`mexec -d ${words} true`);
      assert.deepEqual([stdout, exitCode], ["", 255], words);
      assert.match(stderr, error);
    }
    assert.deepEqual(readdirSync(cluster.shared), before);
  });

  it("outlives the job that has submitted it", async () => {
    const { stdout: id } = await bash(
      `mexec -n n002 mexec -d -n n001 sh -c '${gate("nested")}; echo $MEXEC_JOB'`,
    );
    writeFileSync(shared("nested"), "");
    assert.deepEqual([resultOf(await recordOf(id)), outputOf(id)], ["exited 0", `${id}\n`]);
  });

  it("outlives it also as a list or while it waits, however that job ends", async (t) => {
    t.after(() => bash("touch freed; mps --wait"));
    const held = `mexec -d -n n002 sh -c '${gate("freed")}'`;
    writeFileSync(shared("held"), `${gate("freed")}\n`);
    // The first job borrows the slot of its parent, and the second waits.
    writeFileSync(shared("jobs"), `{ ${held}; ${held} "$1"; } >>inner-ids\n`);
    writeFileSync(shared("inner"), "sh jobs; mexec -d -n n001 --list held -o held-%j >>inner-ids\n");
    writeFileSync(shared("outer"), "sh inner\n");
    await bash(`${held}; ${held}
      mexec -n n001 --timeout ${scaled(1000) / 1000} sh -c 'sh inner; sleep 600'
      mexec -n n001 sh -c 'sh inner; mkill $MEXEC_JOB; sleep 600'
      mexec -n n001 --all sh inner
      mexec -n n001 --list outer`);
    const migratable = bash("mexec --migratable -n n001 sh jobs last; touch returned");
    await until("its job waits", async () => {
      assert.ok(!existsSync(shared("returned")), "the migratable job has ended");
      return (await listed()).some(({ command }) => command[3] === "last");
    });
    // A parent that has ended lends no slot.
    assert.ok((await listed()).filter(({ state }) => state === "waiting").length >= 5);
    writeFileSync(shared("freed"), "");
    await migratable;
    const { stdout } = await bash("mps --wait --json $(cat inner-ids)");
    assert.deepEqual((JSON.parse(stdout) as RecordedJob[]).map(resultOf), Array(14).fill("exited 0"));
  });

  it("can be migratable", async () => {
    for (const node of nodes) {
      const { stdout: id } = await bash(`mexec -d --migratable -n ${node} sleep 600`);
      assert.equal((await bash(`mkill ${id}`)).exitCode, 0);
      assert.equal(resultOf(await recordOf(id)), "signalled 15");
      assert.equal(outputOf(id), `mexec: job ${id} was killed by SIGTERM on ${node}\n`);
    }
  });

  it("can be a list, which has one record with the usage of its tasks", async () => {
    const task = `perl -e '1 until (times)[0] > 0.2'; echo $MEXEC_JOB >>task-ids`;
    writeFileSync(shared("tasks"), `${task}\n${task}; false\n`);
    const id = await submit("-n n002 --list tasks");
    const record = await recordOf(id);
    assert.deepEqual(
      [resultOf(record), record.nodes, read("task-ids")],
      ["exited 1", ["n002"], `${id}\n${id}\n`],
    );
    assert.ok(record.cpuSeconds >= 0.4, `${record.cpuSeconds} s`);
    assert.match(outputOf(id), /1 of 2 tasks done[^]*\nmexec: job \S+ exited with status 1 on n001\n$/);
    const ended = JSON.parse((await bash("mps --ended --json")).stdout) as RecordedJob[];
    assert.ok(ended.every(({ command }) => !command.join(" ").includes("task-ids")));
  });

  it("is stopped by mkill --mine, also while it waits", async () => {
    const ids: string[] = [];
    for (let count = 0; count < 4; count += 1)
      ids.push(await submit("-n n002 sh -c 'echo ran; exec sleep 600'"));
    await until("two have written", () => ids.slice(0, 2).every((id) => outputOf(id) !== ""));
    const killed = await submit("-n n002 echo 61502");
    await bash(
      `kill ${cluster.processes("mexec --detach -n n002 echo 61502".replaceAll(" ", "\0")).join(" ")}`,
    );
    await recordOf(killed);
    assert.equal(outputOf(killed), `mexec: job ${killed} did not start: its mexec was killed\n`);
    assert.equal((await bash("mkill --mine")).exitCode, 0);
    const results = await Promise.all(ids.map(async (id) => resultOf(await recordOf(id))));
    assert.deepEqual(results, ["signalled 15", "signalled 15", "not-started 15", "not-started 15"]);
    assert.equal(outputOf(ids[3] ?? ""), `mexec: job ${ids[3]} did not start: cancelled with SIGTERM\n`);
  });
});

describe("an attached job", timeLimit(120), () => {
  const last = async (): Promise<RecordedJob | undefined> =>
    (JSON.parse((await bash("mps --ended --json")).stdout) as RecordedJob[])
      .toSorted((left, right) => left.submittedAtMs - right.submittedAtMs)
      .at(-1);

  it("has its own ID, a time limit and a record, at home, on a node and with --all", async () => {
    for (const [where, ranOn] of Object.entries({
      "-n n001": ["n001"],
      "-n n002": ["n002"],
      "--all": nodes,
    })) {
      const script = "trap exit TERM; env | grep ^MEXEC_JOB=; sleep 600";
      const { stdout, stderr, exitCode } = await bash(
        `MEXEC_JOB=outer mexec ${where} --timeout 0.5 sh -c '${script}'`,
      );
      const record = (await last()) as RecordedJob;
      assert.deepEqual([exitCode, resultOf(record), record.nodes.toSorted()], [124, "timeout 124", ranOn]);
      assert.deepEqual(stdout.match(/MEXEC_JOB=.*/g), [`MEXEC_JOB=${record.id}`]);
      assert.match(stderr, /mexec: job \S+ timed out/);
    }
  });

  it("is not recorded as a success if its output cannot be written", async () => {
    for (const where of ["-n n002", "--all"]) {
      assert.equal((await bash(`mexec ${where} echo result >/dev/full`)).exitCode, 255);
      const record = (await last()) as RecordedJob;
      assert.deepEqual(
        [resultOf(record), record.reason],
        ["exited 255", "cannot write its output: No space left on device"],
      );
      assert.equal((await bash(`mexec ${where} echo result`)).exitCode, 0);
      assert.equal(resultOf((await last()) as RecordedJob), "exited 0");
    }
  });

  it("leaves the other children of its shell alone at its time limit", async () => {
    const script = `trap "echo saved; exit" TERM; sleep 600 & wait`;
    const { stdout } = await bash(`mexec -n n001 --timeout ${scaled(500) / 1000} sh -c '${script}' > >(cat)`);
    assert.equal(stdout, "saved");
  });

  it("leaves a record with its CPU time if its mexec is killed", async () => {
    const client = bash(`exec mexec -n n002 sh -c '${busy}'`);
    await until("it is listed", async () => (await listed()).length > 0);
    const id = (await listed())[0]?.id ?? "";
    await until("it has computed", () => existsSync(shared(`busy-${id}`)));
    client.kill("SIGKILL");
    const record = await recordOf(id);
    assert.deepEqual([resultOf(record), record.cpuSeconds >= 0.3], ["signalled 9", true]);
  });

  it("can be a build, which has one record", async () => {
    writeFileSync(shared("Makefile"), "all: a b\n\t@false\na b:\n\t@true\n");
    assert.equal((await bash("mpmake -s")).exitCode, 2);
    const record = (await last()) as RecordedJob;
    assert.deepEqual(
      [record.command, resultOf(record), record.directory],
      [["mpmake", "-s"], "exited 2", cluster.shared],
    );
  });
});

describe("mexec behaves like its command at home", timeLimit(120), () => {
  it("and passes on only the signals that its process group has not got", async () => {
    // Real-time signals are queued, so a second one cannot be merged with the first.
    const counter = `sigaction(40, POSIX::SigAction->new(sub { syswrite STDOUT, "got\\n" }, POSIX::SigSet->new(41))); open F, ">counts"; sleep 1 while 1`;
    const script = `set -m; mexec -n n001 perl -MPOSIX -e '${counter}' >got & ${gate("counts")}
      until pgrep -P $! job-witness >/dev/null; do sleep 0.05; done
      kill -40 %1; kill -41 $!; wait $!; echo $?`;
    assert.equal((await bash(script)).stdout, `${128 + 41}`);
    assert.equal(read("got"), "got\n");
  });

  it("when the command closes a pipe, and when mexec is killed", async () => {
    const closes = await bash(`mexec -n n001 sh -c 'exec >&-; ${gate("closed")}' | { cat; touch closed; }`);
    assert.equal(closes.exitCode, 0);
    const client = bash("exec mexec -n n001 sleep 61501");
    await until("it runs", () => cluster.processes("sleep\u000061501").length === 1);
    const id = (await listed())[0]?.id ?? "";
    client.kill("SIGKILL");
    await until("it has exited", () => cluster.processes("sleep\u000061501").length === 0);
    assert.equal(resultOf(await recordOf(id)), "signalled 9");
  });

  it("when the command suspends itself on a terminal", async () => {
    writeFileSync(
      shared("suspends"),
      `set -m; mexec -n n001 sh -c 'kill -STOP $$; exit 5'; echo "stop $?"; fg; echo "end $?"`,
    );
    const { stdout } = await bash("SHELL=/bin/sh script -qc 'bash suspends' /dev/null");
    assert.match(stdout, /stop 147[^]*end 5/);
  });

  it("on a terminal, also if the command creates a process group", async () => {
    for (const [index, prefix] of ["", "timeout 600"].entries()) {
      const [reads, stopped, again] = ["reads", "stopped", "again"].map((name) => `${name}-${index}`);
      writeFileSync(
        shared("reader"),
        `trap "exit 5" INT; read a; touch ${reads}; read a; echo "read $a"; touch ${again}; read a`,
      );
      writeFileSync(
        shared("session"),
        `set -m; trap : INT; mexec -n n001 ${prefix} sh reader; echo "stop $?"; touch ${stopped}; fg; echo "end $?"`,
      );
      const keys = `echo; ${gate(reads ?? "")}; printf '\\032'; ${gate(stopped ?? "")}; echo line; ${gate(again ?? "")}; printf '\\003'`;
      const { stdout } = await bash(`{ ${keys}; } | SHELL=/bin/sh script -qc 'bash session' /dev/null`);
      assert.match(stdout, /stop 148[^]*read line[^]*end 5/);
    }
  });
});

it(
  "a job at home keeps its status if the agent is killed before it has read the report",
  timeLimit(120),
  async () => {
    const client = bash(
      `mexec -n n001 sh -c 'sleep 0.1; echo $MEXEC_JOB >unread; ${gate("frozen")}; exit 7'`,
    );
    await until("it runs", () => existsSync(shared("unread")) && read("unread") !== "");
    // The agent has saved the job by the time that it answers.
    await listed();
    void cluster.end(1, "SIGSTOP");
    writeFileSync(shared("frozen"), "");
    assert.equal((await client).exitCode, 7);
    await cluster.end(1);
    cluster.start(1, "/dev/null");
    await cluster.knows(1, "1:alive 2:alive");
    assert.equal(resultOf(await recordOf(read("unread").trim())), "exited 7");
    await until("n002 runs a job", async () => (await bash("mexec -n n002 true")).exitCode === 0);
  },
);

it(
  "a queue keeps its order while its node is away, and mps and a drain say why",
  timeLimit(120),
  async () => {
    const ids = [await submit(`-n n002 --cores 1 sh -c '${gate("returned-twice")}'`)];
    for (const name of "abc") ids.push(await submit(`-n n002 --cores 1 sh -c 'printf ${name} >>turns'`));
    const explains = (reason: string): Promise<unknown> =>
      until(`mps shows "${reason}"`, async () =>
        new RegExp(`^${ids[1]} and 2 more wait: .*n002 ${reason}`, "m").test(
          (await bash("mps -n n001")).stdout,
        ),
      );
    cluster.change(2, { drained: true });
    await explains("is drained");
    assert.deepEqual(await stayingJobs(cluster.command(1, "mps").env["PROVISION_AGENT_SOCKET"], ["n001"]), [
      "jobs that were submitted on n001 wait: no node can accept the job: n002 is drained",
    ]);
    cluster.change(2, { drained: false });
    await until("they only wait for their turn", async () =>
      (await listed()).every((job) => !job.waitReason),
    );
    await cluster.end(2, "SIGTERM");
    await explains("(is dead|has left)");
    cluster.start(2, "/dev/null");
    writeFileSync(shared("returned-twice"), "");
    await cluster.knows(1, "2:alive");
    for (const id of ids) assert.equal(resultOf(await recordOf(id)), "exited 0");
    assert.equal(read("turns"), "abc");
  },
);

it(
  "detached jobs outlive the agents, and keep their IDs, slots, order and time limits",
  timeLimit(180),
  async () => {
    const job = (node: string, name: string): Promise<string> =>
      submit(`-n ${node} sh -c 'echo ${name} >>order; ${gate(name)}; exit 7'`);
    const [atHome, endsAtHome] = [await job("n001", "a"), await job("n001", "b")];
    const [onNode, endsOnNode] = [await job("n002", "c"), await job("n002", "d")];
    const [first, second] = [await job("n002", "e"), await submit("-n n002 --timeout 0.2 sleep 600")];
    await until("four run", () => existsSync(shared("order")) && read("order").length === 8);
    await Promise.all([cluster.end(1), cluster.end(2)]);
    for (const name of ["b", "d"]) writeFileSync(shared(name), "");
    await until("one has ended", () => outputOf(endsAtHome) !== "");
    await startAgents();
    await until("the older job has started", () => read("order").includes("e"));
    const expected = [
      `${atHome} running`,
      `${onNode} running`,
      `${first} running`,
      `${second} waiting`,
    ].sort();
    await until("all are listed", async () => (await states()).join() === expected.join());
    const later = await submit("true");
    assert.ok(![atHome, endsAtHome, onNode, endsOnNode, first, second].includes(later));
    for (const name of ["a", "c"]) writeFileSync(shared(name), "");
    for (const id of [atHome, endsAtHome, onNode, endsOnNode]) {
      assert.equal(resultOf(await recordOf(id)), "exited 7");
      assert.match(outputOf(id), /^mexec: job \S+ exited with status 7 on n00\d\n$/);
    }
    assert.equal(resultOf(await recordOf(second)), "timeout 124");

    await cluster.end(1, "SIGTERM");
    assert.equal((await cluster.run(2, "mkill", [first], user)).exitCode, 0);
    await until("it has ended without its home node", () =>
      outputOf(first).includes("was killed by SIGTERM on n002"),
    );
  },
);
