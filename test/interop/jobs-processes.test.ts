import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdtempSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { orUndefined } from "../../common/errors.ts";
import type { RecordedJob } from "../../common/job-records.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Tests that a job is all of its processes. The user is on n001, one of two whole agents. Needs root and a C compiler. */
let cluster: ClusterRack;
const user = { uid: 64_001, gid: 64_001 };

const home = "-n n001";
const onNode = ["-n n002", "-n n002 --migratable"];
const everywhere = [home, ...onNode];

before(async () => {
  cluster = await createClusterRack(2, { jobLimit: 8 });
  for (const id of [1, 2]) cluster.start(id, "/dev/null");
  await cluster.knows(1, "1:alive 2:alive");
  await cluster.knows(2, "1:alive 2:alive");
  await until("n002 runs a job", async () => (await scene("").bash("mexec -n n002 true")).exitCode === 0);
});

after(async () => {
  await scene("").bash("mkill -9 --mine");
  await cluster.dispose();
});

/** It creates `ready`, and needs a moment and a new process to write its checkpoint. */
const solver = `trap 'trap "" TERM; sleep 0.3 && echo whole >checkpoint; exit' TERM
: >ready; while :; do sleep 0.05; done`;

const gate = (name: string): string => `until [ -e ${name} ]; do sleep 0.05; done`;

/** Creates a directory with the scripts `job` and `solver`. */
function scene(job: string) {
  const directory = mkdtempSync(join(cluster.shared, "job-"));
  chmodSync(directory, 0o777);
  for (const [name, text] of Object.entries({ job, solver }))
    writeFileSync(join(directory, name), `#!/bin/bash\n${text}\n`, { mode: 0o755 });
  const has = (name: string): boolean => existsSync(join(directory, name));
  const read = (name: string): string => (has(name) ? readFileSync(join(directory, name), "utf8") : "");
  const bash = (script: string) =>
    execa("bash", ["--norc", "-c", script], {
      cwd: directory,
      ...user,
      extendEnv: false,
      reject: false,
      stdin: "ignore",
      timeout: scaled(30_000),
      env: { ...cluster.command(1, "mexec").env, PATH: `${cluster.place}:/usr/bin:/bin` },
    });
  const record = async (id: string): Promise<RecordedJob> =>
    (JSON.parse((await bash(`mps --wait --json ${id}`)).stdout) as RecordedJob[])[0] as RecordedJob;
  return {
    read,
    bash,
    record,
    write: (name: string): void => writeFileSync(join(directory, name), ""),
    appears: (name: string) => until(`${name} exists`, () => has(name)),
    detach: async (words: string): Promise<string> => (await bash(`mexec -d -o out ${words} ./job`)).stdout,
    result: async (id: string): Promise<string> => {
      const { outcome, signal, status } = await record(id);
      return `${outcome} ${signal ?? status}`;
    },
    /** Returns the state in /proc of a process in this directory that runs the script, if there is one. */
    state: (script: string): string | undefined => {
      const isHere = (pid: number): boolean =>
        orUndefined(() => readlinkSync(`/proc/${pid}/cwd`)) === directory;
      const pid = cluster.processes(`/bin/bash\0./${script}`).find(isHere);
      return orUndefined(() => /\) (\w) /.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))?.[1]);
    },
  };
}

async function each(places: readonly string[], check: (where: string) => Promise<void>): Promise<void> {
  await Promise.all(
    places.map((where) => check(where).catch((cause) => Promise.reject(new Error(where, { cause })))),
  );
}

/** The solver is two levels below the job's shell, in a process group or a session of its own. */
const nested = ["timeout 1h ./solver; echo solved", "setsid -w ./solver; echo solved"] as const;

describe("all processes of a job", timeLimit(120), () => {
  it("get the grace of --timeout, in a detached job, an attached one and a task", async () => {
    const limit = `--timeout ${scaled(1000) / 1000}`;
    await each(everywhere, async (where) => {
      const [detached, attached, task] = [scene(nested[0]), scene(nested[1]), scene(nested[0])];
      assert.equal(await detached.result(await detached.detach(`${where} ${limit}`)), "timeout 124");
      assert.equal((await attached.bash(`mexec ${where} ${limit} ./job`)).exitCode, 124);
      assert.equal((await task.bash(`echo ./job | mexec ${where} ${limit} --list -`)).exitCode, 1);
      assert.deepEqual(
        [detached, attached, task].map(({ read }) => read("checkpoint")),
        Array(3).fill("whole\n"),
      );
    });
  });

  it("are paused and continued by mkill, and end with their grace while they are paused", async () => {
    await each(everywhere, async (where) => {
      const job = scene(nested[0]);
      const id = await job.detach(where);
      await job.appears("ready");
      for (const signal of ["TSTP", "CONT", "STOP"]) {
        await job.bash(`mkill -${signal} ${id}`);
        await until(`${signal} has an effect`, () => (job.state("solver") === "T") === (signal !== "CONT"));
      }
      await job.bash(`mkill ${id}`);
      assert.deepEqual([await job.result(id), job.read("checkpoint")], ["signalled 15", "whole\n"]);
    });
  });

  it("get a signal that is sent to mexec or to its process group", async () => {
    await each(everywhere, async (where) => {
      for (const target of ["$!", "%1"]) {
        const job = scene(nested[1]);
        const { stdout } = await job.bash(
          `set -m; mexec ${where} ./job & ${gate("ready")}; kill ${target}; wait $!; echo $?`,
        );
        assert.equal(stdout, "143");
        await job.appears("checkpoint");
      }
    });
  });

  it("are killed with a message if they outlast the grace of mkill", async () => {
    await each(everywhere, async (where) => {
      const job = scene(`(trap "" TERM; exec ./solver) & wait`);
      const id = await job.detach(where);
      await job.appears("ready");
      await job.bash(`mkill ${id}`);
      assert.equal(await job.result(id), "signalled 15");
      assert.match(
        job.read("out"),
        /^mexec: job \S+ was killed by SIGTERM on \w+: .* 3 s later were killed\n$/,
      );
      await until("the process has ended", () => job.state("solver") === undefined);
    });
  });

  it("do not include the filter to which the caller's shell sends the output", async () => {
    await each(everywhere, async (where) => {
      const job = scene(
        `trap 'sleep 0.2; echo saved; exit' TERM; echo $MEXEC_JOB >id; : >ready; sleep 600 & wait`,
      );
      const client = job.bash(`mexec ${where} ./job > >(cat)`);
      await job.appears("ready");
      await job.bash("mkill $(cat id)");
      assert.equal((await client).stdout, "saved");
    });
  });

  it("end at the time limit also while mexec is suspended", async () => {
    await each(everywhere, async (where) => {
      const job = scene(nested[1]);
      const start = `set -m; mexec ${where} --timeout ${scaled(1500) / 1000} ./job & ${gate("ready")}`;
      const { stdout } = await job.bash(
        `${start}; kill -TSTP %1; ${gate("checkpoint")}; kill -CONT $!; wait -f $!; echo $?`,
      );
      assert.equal(stdout, "124");
    });
  });
});

describe("background work", timeLimit(120), () => {
  const late = `{ ${gate("go")}; echo late >result; } >/dev/null 2>&1 & : >ready`;

  it("runs on at home", async () => {
    const job = scene(late);
    assert.equal((await job.bash(`mexec ${home} ./job`)).exitCode, 0);
    assert.equal(await job.result(await job.detach(home)), "exited 0");
    job.write("go");
    await job.appears("result");
  });

  it("keeps a detached job on a node running, and fails an attached one after five seconds", async () => {
    await each(onNode, async (where) => {
      const [detached, attached, failed] = [scene(`${late}; exit 3`), scene(late), scene(`${late}; exit 3`)];
      const id = await detached.detach(where);
      const results = await Promise.all([attached, failed].map(({ bash }) => bash(`mexec ${where} ./job`)));
      assert.deepEqual(
        results.map(({ exitCode }) => exitCode),
        [255, 3],
      );
      for (const { stderr } of results)
        assert.match(stderr, /has left background processes, which were killed/);
      detached.write("go");
      assert.deepEqual([await detached.result(id), detached.read("result")], ["exited 3", "late\n"]);
    });
  });

  it("finishes on a node if it is brief: a log filter, and work on a terminal", async () => {
    const filter = `exec > >(sleep 1.2; sort >log) 2>&1; echo b; echo a`;
    await each([...onNode, "-n n002 --tty", "-n n002 --detach"], async (where) => {
      const job = scene(filter);
      const { exitCode, stdout } = await job.bash(`mexec ${where} ./job`);
      if (where.endsWith("--detach")) assert.equal(await job.result(stdout), "exited 0");
      assert.deepEqual([exitCode, job.read("log")], [0, "a\nb\n"]);
    });
  });

  it("is no success if mkill or --timeout ends it", async () => {
    await each(onNode, async (where) => {
      const [killed, limited] = [scene("./solver &"), scene(late)];
      const [first, second] = [await killed.detach(where), await limited.detach(`${where} --timeout 0.5`)];
      await killed.appears("ready");
      await until("the shell has exited", () => killed.state("job") === undefined);
      await killed.bash(`mkill ${first}`);
      assert.deepEqual(
        [await killed.result(first), await limited.result(second)],
        ["signalled 15", "timeout 124"],
      );
    });
  });

  it("continues after a signal that the command has survived", async () => {
    await each(onNode, async (where) => {
      const job = scene(
        `trap 'hup=1' HUP; : >ready; until [ $hup ]; do sleep 0.05; done 2>/dev/null; (sleep 3.5; echo late >result) &`,
      );
      const id = await job.detach(where);
      await job.appears("ready");
      await job.bash(`mkill -HUP ${id}`);
      assert.deepEqual([await job.result(id), job.read("result")], ["exited 0", "late\n"]);
    });
  });

  it("is killed with one line and no change of status if it is a daemon on a node", async () => {
    await each(onNode, async (where) => {
      const job = scene(`setsid ./solver >/dev/null 2>&1 & ${gate("ready")}`);
      assert.equal(await job.result(await job.detach(where)), "exited 0");
      assert.match(job.read("out"), /^mexec: [^\n]* has left a daemon, which was killed\n$/);
      await until("the daemon has ended", () => job.state("solver") === undefined);
      const { exitCode, stderr } = await job.bash(`rm ready; mexec ${where} ./job`);
      assert.deepEqual([exitCode, stderr.match(/has left a daemon/g)?.length], [0, 1]);
    });
  });
});

describe("while an agent is stalled", timeLimit(120), () => {
  const limitMs = scaled(2000);

  for (const [agent, places] of [
    [2, ["-n n002", "-n n002 -d", "-n n002 -d --migratable"]],
    [1, ["-n n002", "-n n002 --migratable", home, `${home} -d`]],
  ] as const) {
    it(`on n00${agent}, jobs keep their results and times, and their time limits hold`, async () => {
      const script = `echo $MEXEC_JOB >id; : >ready; ${gate("go")}; exit 7`;
      const ending = places.map(() => scene(script));
      const endless = scene(`echo $MEXEC_JOB >id; ${nested[0]}`);
      const jobs = [...ending, endless];
      const task = scene(script);
      const list = task.bash(`echo ./job | mexec -n n002 --timeout ${limitMs / 1000} --json --list -`);
      const clients = jobs.map(({ bash }, index) =>
        bash(`mexec ${places[index] ?? "-n n002"} --timeout ${limitMs / 1000} ./job`),
      );
      await Promise.all([...jobs, task].map(({ appears }) => appears("ready")));
      const [pid = 0] = cluster.processes(process.execPath, agent);
      process.kill(pid, "SIGSTOP");
      try {
        for (const { write } of [...ending, task]) write("go");
        await endless.appears("checkpoint");
        await sleep(500);
      } finally {
        process.kill(pid, "SIGCONT");
      }
      await Promise.all(clients);
      assert.match((await list).stdout, /"exitStatus": ?7/);
      const records = await Promise.all(jobs.map(({ read, record }) => record(read("id").trim())));
      assert.deepEqual(
        records.map(({ status }) => status),
        [...places.map(() => 7), 124],
      );
      for (const { startedAtMs = 0, endedAtMs = Infinity } of records.slice(0, -1))
        assert.ok(endedAtMs - startedAtMs < limitMs, "the record includes the stall");
      // An mexec at home repeats a report that the stalled agent has not confirmed.
      await until("no mexec is left", () => cluster.processes("mexec\0-n\0n001", 1).length === 0);
    });
  }
});
