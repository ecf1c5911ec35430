import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { execa } from "execa";
import type { JobRecord } from "../../agent/cluster/jobs/job-record.ts";
import type { Forecast } from "../../agent/cluster/jobs/question.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Two whole agents with one core each. n001 has 8 slots for its own jobs, and n002 takes one remote job. Needs root and a C compiler. */
let cluster: ClusterRack;
const user = { uid: 64_001, gid: 64_001 };
const slots = 9;

before(async () => {
  cluster = await createClusterRack(2, { jobLimit: 1 });
  // n001 has only the capabilities of a head's service, with which it must be able to inspect the users' processes.
  const unit = readFileSync(join(import.meta.dirname, "../../packaging/provision.service"), "utf8");
  const capabilities = unit.match(/(?<=^CapabilityBoundingSet=.*CAP_)\w+/gm) ?? [];
  const bounds = capabilities.map((name) => `,+${name.toLowerCase()}`).join("");
  cluster.start(1, "/dev/null", `set -- setpriv --bounding-set=-all${bounds} "$@"`);
  cluster.start(2, "/dev/null");
  await cluster.knows(1, "1:alive 2:alive");
  await cluster.knows(2, "1:alive 2:alive");
  await until("n002 runs a job", async () => (await bash("mexec -n n002 true")).exitCode === 0);
});

after(async () => {
  await cluster.dispose();
});

function bash(script: string, cwd = cluster.shared) {
  const { env } = cluster.command(1, "mexec");
  const options = { cwd, ...user, extendEnv: false, reject: false, stdin: "ignore" } as const;
  return execa("bash", ["--norc", "-c", script], {
    ...options,
    env: { ...env, PATH: `${cluster.place}:/usr/bin:/bin` },
  });
}

async function jobs(): Promise<JobRecord[]> {
  return JSON.parse((await bash("mps --json")).stdout) as JobRecord[];
}

/** Waits until so many jobs run and so many wait, and returns those that wait. */
async function untilListed(running: number, waiting: number): Promise<JobRecord[]> {
  let waiters: JobRecord[] = [];
  await until(`${running} jobs run and ${waiting} wait`, async () => {
    const all = await jobs();
    waiters = all.filter(({ state }) => state === "waiting");
    return all.length === running + waiting && waiters.length === waiting;
  });
  return waiters;
}

const gateFile = (): string => join(cluster.shared, "gate");
const gate = (): string => `until [ -e ${gateFile()} ]; do sleep 0.1; done`;

/** Runs `check` while the jobs of `script` are held at the gate. Returns the script's output. */
async function held(script: string, check: () => Promise<unknown>, cwd?: string): Promise<string> {
  rmSync(gateFile(), { force: true });
  const running = bash(script, cwd);
  try {
    await check();
  } finally {
    writeFileSync(gateFile(), "");
    await running;
  }
  const { stdout, stderr } = await running;
  assert.equal(stderr, "");
  return stdout;
}

const times = (count: number, command: string): string =>
  `for i in $(seq ${count}); do ${command} & done; wait 2>/dev/null`;

it("the tables of mps and mexec --why fit a terminal, and stay whole in a pipe", timeLimit(90), async () => {
  const atWidth = async (width: number, line: string): Promise<string> =>
    (await bash(`SHELL=/bin/sh script -qc 'stty cols ${width}; ${line}' /dev/null`)).stdout;
  const why = /NODE +COST +CPU +MEMORY +SERVING +RUNNABLE +FREE MB +SENT +AGE +RESPONSE/;
  const headers = {
    mps: /JOB +USER +FROM +ELAPSED +CPU +MEMORY +NODE +COMMAND/,
    "mexec --why": why,
    "mexec --why --best true": why,
  };
  await held(`mexec -n n002 sh -c '${gate()}'`, async () => {
    await untilListed(1, 0);
    for (const [line, header] of Object.entries(headers)) {
      const [table = "", note] = (await atWidth(50, line)).split("not shown: ");
      assert.match(table, /n00[12]/);
      assert.doesNotMatch(table, /.{51}/);
      assert.notEqual(note, undefined, table);
      assert.match(await atWidth(50, `${line} | cat`), header);
      assert.match(await atWidth(200, line), header);
    }
    // A serial console reports a width of 0.
    assert.doesNotMatch(await atWidth(0, "mps"), /.{81}/);
  });
});

it("--why and --dry-run run nothing, whatever the other options", timeLimit(60), async () => {
  const flags = [
    "",
    "-n n002",
    "--all",
    "--detach",
    "-d -o made",
    "--migratable",
    "--tty",
    "--now",
    "--cores 2",
  ];
  const ask = `mexec $question --json $flags touch made`;
  const loop = `for question in --why --dry-run; do for flags in '${flags.join("' '")}'; do ${ask}; done; done`;
  const { stdout, stderr } = await bash(`mkdir why; cd why; echo unread | { ${loop}; cat; }; ls; mps --json`);
  const lines = stdout.split("\n");
  const actions = lines.slice(0, 2 * flags.length).map((line) => (JSON.parse(line) as Forecast[])[0]?.action);
  const expected = flags.map((flag) => (flag === "--cores 2" ? "fail" : "start"));
  assert.deepEqual(
    [actions, lines.slice(2 * flags.length), stderr],
    [[...expected, ...expected], ["unread", "[]"], ""],
  );
  assert.match((await bash("mexec --why true", "/tmp")).stdout, /home node: \/tmp is not shared/);
});

it(
  "--cores reserves cores, sets OMP_NUM_THREADS, and lets nested jobs and pipelines run",
  timeLimit(90),
  async () => {
    const threads = async (start: string): Promise<string> =>
      (await bash(`${start} printenv OMP_NUM_THREADS`)).stdout;
    const starts = [
      "mexec --cores 1",
      "mexec --cores 1 -n n002 -e A",
      "mexec --cores 1 -e OMP_NUM_THREADS=7",
      "mexec --cores 0",
      "OMP_NUM_THREADS=7 MEXEC_THREADS=7 mexec --cores 1",
      "mexec --cores 1 env OMP_NUM_THREADS=7 mexec --cores 1",
    ];
    for (const [at, start] of starts.entries())
      assert.equal(await threads(start), ["1", "1", "7", "", "1", "7"][at], start);
    assert.equal((await bash("mexec --cores 1 printenv MEXEC_THREADS")).stdout, "1");
    for (const start of ["mexec", "cd /tmp; mexec", "PROVISION_AGENT_SOCKET=/none mexec"])
      assert.match((await bash(`${start} --cores 4000 true`)).stderr, /needs 4000 cores/);
    assert.match((await bash("echo true | mexec --cores 2 --list - -o large")).stderr, /needs 2 cores/);
    const one = "mexec -n n001 --cores 1";
    assert.equal((await bash(`${one} sh -c '${one} echo nested'`)).stdout, "nested");
    assert.equal((await bash(`${one} yes | ${one} head -n 1`)).stdout, "y");
    await held(times(2, `${one} sh -c '${gate()}'`), async () => {
      await untilListed(1, 1);
      assert.equal((await bash("mexec -n n001 echo plain")).stdout, "plain");
      assert.match(
        (await bash(`${one} --why true`)).stdout,
        /would wait behind 1 of your jobs: .* unreserved cores/,
      );
    });
  },
);

it(
  "a drained node refuses new work with the reason, and lets running work finish",
  timeLimit(90),
  async (t) => {
    const refusal = /n001 is drained \(bad fan\) and starts no new jobs/;
    t.after(async () => {
      cluster.change(1, { drained: false, evicts: false, closed: undefined as never });
      await until("n001 takes jobs", async () => (await bash("mexec true")).exitCode === 0);
    });
    const list = `printf '%s\\n' '${gate()}' 'touch second' | mexec -n n001 -j 1 --list - -o drained 2>/dev/null`;
    const output = await held(
      `${list} & mexec -n n001 sh -c '${gate()}; mexec echo nested'; wait; ls second`,
      async () => {
        await untilListed(3, 0);
        cluster.change(1, { drained: true, closed: { reason: "bad fan" } });
        await until("n001 refuses", async () => refusal.test((await bash("mexec true")).stderr));
        for (const line of ["mexec -d -n n002 true", "echo true | mexec --list - -o new", "mexec --why >&2"])
          assert.match((await bash(line)).stderr, refusal, line);
        const build = await bash("mpmake --run sleep 60");
        assert.match(build.stderr, refusal);
        assert.notEqual(build.exitCode, 0);
      },
    );
    assert.equal(output, "nested\nsecond");
  },
);

it(
  "drain --now ends the jobs that depend on the node, and leaves detached ones elsewhere",
  timeLimit(90),
  async (t) => {
    t.after(async () => {
      cluster.change(1, { drained: false, evicts: false, closed: undefined as never });
      await until("n001 takes jobs", async () => (await bash("mkill --mine; mexec true")).exitCode === 0);
      await untilListed(0, 0);
    });
    const stubborn = "sh -c 'trap \"\" TERM; sleep 60'";
    const away = (await bash("mexec -d -n n002 sleep 60")).stdout;
    await until("the first job runs", async () => (await jobs())[0]?.state === "running");
    const all = bash(
      `mexec -d -n n001 ${stubborn}; mexec -d -n n002 true; mexec -n n001 ${stubborn} & mexec -n n002 true; wait`,
    );
    await untilListed(3, 2);
    cluster.change(1, { drained: true, evicts: true, closed: {} });
    await all;
    await untilListed(1, 0);
    assert.equal((await jobs())[0]?.id, away);
  },
);

describe("job slots", timeLimit(170), () => {
  it("make further jobs wait, which can be listed, stopped and passed with --now", async () => {
    const output = await held(times(20, `mexec -n all sh -c '${gate()}; echo ran'`), async () => {
      const [waiter] = await untilListed(slots, 20 - slots);
      assert.match((await bash("mps")).stdout, new RegExp(`^${waiter?.id} .* waiting `, "m"));
      assert.equal((await bash("mexec --now echo now")).stdout, "now");
      assert.match((await bash("mexec --now -n n002 true")).stderr, /n002 has no free job slot/);
      assert.match((await bash("mexec --why")).stdout, /no node selected/);
      // The shell prints the status, because script(1) can miss it.
      const keys = `until [ -e interrupt ]; do sleep 0.1; done; printf '\\003'`;
      const session = "trap : INT; mexec echo late; echo status $?";
      const terminal = bash(`{ ${keys}; } | SHELL=/bin/sh script -qc '${session}' /dev/null`);
      let shown = "";
      terminal.stdout.on("data", (chunk: Buffer) => (shown += chunk.toString()));
      await until("the notice", () => /waiting: .* \(job n001:\S+\)/.test(shown));
      writeFileSync(join(cluster.shared, "interrupt"), "");
      assert.match((await terminal).stdout, /status 130/);
      assert.equal(shown.match(/waiting/g)?.length, 1);
      assert.equal((await bash(`mkill ${waiter?.id}`)).exitCode, 0);
      await untilListed(slots, 19 - slots);
    });
    assert.equal(output.split("\n").length, 19);
  });

  it("also limit the jobs that must stay at home", async () => {
    await held(times(12, `mexec sh -c '${gate()}'`), () => untilListed(8, 4), "/");
  });

  it("are lent to one nested job at a time, on any machine and without an environment", async () => {
    const clean = `env -i PROVISION_AGENT_SOCKET=$PROVISION_AGENT_SOCKET ${cluster.place}/mexec`;
    writeFileSync(join(cluster.shared, "inner"), `${gate()}; echo ran`);
    const allRun = "until [ $(ls | grep -c ^outer-) = 9 ]; do sleep 0.1; done";
    // Without --nodes, the path of mexec would keep the outer jobs at home.
    const outer = `: >outer-$$; ${allRun}; ${times(3, `${clean} /bin/sh inner`)}`;
    const output = await held(times(slots, `mexec -n all sh -c '${outer}'`), () =>
      untilListed(2 * slots, 2 * slots),
    );
    assert.equal(output.split("\n").length, 3 * slots);
  });

  // Without --nodes, /dev/zero would keep the writers at home.
  // Each writer fills the pipes and buffers, and the readers are submitted only when the writers hold all slots.
  const write = "mexec -n all head -c 3M /dev/zero";
  const late = (command: string): string => `{ ${gate()}; exec ${command}; }`;
  for (const [name, pipeline] of Object.entries({
    "of jobs": () => `${write} | ${late("mexec cat")} | ${late("mexec wc -c")}`,
    "with other programs": () => `${write} | tr '\\0' x | cat | ${late("mexec wc -c")}`,
  })) {
    it(`do not deadlock many pipelines ${name}`, async () => {
      const output = await held(times(12, pipeline()), () => untilListed(slots, 12 - slots));
      assert.deepEqual(output.split("\n"), Array<string>(12).fill("3145728"));
    });
  }

  it("do not deadlock a pipeline that is longer than the number of slots", async () => {
    for (const mexec of ["mexec", "mexec -n n002"]) {
      const { stdout, stderr } = await bash(
        `${mexec} head -c 3M /dev/zero ${`| ${mexec} cat `.repeat(slots + 2)} | wc -c`,
      );
      assert.equal(stdout, "3145728", stderr);
    }
  });
});

describe("a remote job's input from a pipe", timeLimit(100), () => {
  const remote = "mexec -n n002";

  it("stays there for the next command, unless the job reads it", async () => {
    const loop = await bash(`seq 3 | while read i; do ${remote} echo $i; done`);
    assert.equal(loop.stdout, "1\n2\n3", loop.stderr);
    const part = await bash(`seq 3 | { ${remote} sh -c 'read i; echo job $i'; cat; }`);
    assert.equal(part.stdout, "job 1\n2\n3", part.stderr);
  });

  it("arrives whole, whether it is empty, late or large", async () => {
    const inputs = { true: "0", "{ echo; sleep 0.2; echo; }": "2", "head -c 3M /dev/zero": "3145728" };
    for (const [input, count] of Object.entries(inputs))
      assert.equal((await bash(`${input} | ${remote} wc -c`)).stdout, count);
  });
});

describe("jobs at home", timeLimit(100), () => {
  it("are listed and stopped with their children, detached or not", async () => {
    const { stdout: id } = await bash("mexec -n n001 --detach sh -c 'sleep 61401 & wait'");
    const foreground = bash("exec mexec sh -c 'sleep 61401 & wait'", "/");
    const sleepers = (): number => cluster.processes("sleep\u000061401").length;
    await until("both have a child", () => sleepers() === 2);
    const ids = (await jobs()).map((job) => job.id);
    assert.deepEqual([ids.length, ids[0]], [2, id]);
    const stranger = await cluster.run(2, "mkill", [id], { uid: 64_002, gid: 64_002 });
    assert.match(stranger.stderr, /belongs to another user/);
    assert.equal((await cluster.run(2, "mkill", ids, user)).exitCode, 0);
    assert.equal((await foreground).signal, "SIGTERM");
    await until("the children have exited", () => sleepers() === 0);
    await untilListed(0, 0);
  });

  it("are refused if they need more memory than any machine has", async () => {
    const noAgent = "PROVISION_AGENT_SOCKET=/nonexistent mexec";
    for (const mexec of ["mexec", "mexec -C /", "mexec --all", "mexec -n n001", "mexec --now", noAgent]) {
      const { stdout, stderr, exitCode } = await bash(`${mexec} --memory 900T echo ran`);
      assert.deepEqual([stdout, exitCode], ["", 255], mexec);
      assert.match(stderr, /needs 943718400 MiB of memory/);
    }
  });

  it("keep the abbreviations of --nodes, --no-stdin and --detach", async () => {
    assert.match((await bash("mexec --d --tty true")).stderr, /--tty cannot be combined with --detach/);
    assert.equal((await bash("echo input | mexec --nod n001 --no- cat")).exitCode, 0);
  });
});

it("mexec --all names the nodes that failed or were skipped", timeLimit(100), async () => {
  const all = async (script: string): Promise<string> => {
    const { stderr, exitCode } = await bash(`mexec --all sh -c '${script}'`);
    return `${exitCode} ${stderr.split("\n").at(-1)}`;
  };
  assert.equal(await all("ip address | grep -q 10.77.0.11/"), "1 mexec: n002: exited with status 1");
  assert.equal(await all("kill $$"), "143 mexec: n[001-002]: killed by SIGTERM");
  cluster.change(2, { guests: false });
  await until("n002 is blocked", async () => (await all("true")) === "255 mexec: n002: skipped");
  await cluster.end(2, "SIGTERM");
  await cluster.knows(1, "2:left");
  assert.equal(await all("true"), "255 mexec: n002: skipped: down or unreachable");
});
