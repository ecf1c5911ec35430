import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa, type Options } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Three whole agents in network namespaces, and what goes wrong around their jobs. Needs root, cgroup v2 and a C compiler. */
let cluster: ClusterRack;
const everyone = "1:alive 2:alive 3:alive";

before(async () => {
  cluster = await createClusterRack(3);
  for (const id of [1, 2, 3]) cluster.start(id);
  for (const id of [1, 2, 3]) await cluster.knows(id, everyone);
});

after(async () => {
  await cluster.dispose();
});

const optionsOf = (): Options & { reject: false } => ({
  env: cluster.command(1, "mexec").env,
  extendEnv: false,
  cwd: cluster.shared,
  reject: false,
});
const mexec = (): string => cluster.command(1, "mexec").file;

/** A process that never ends by itself, told from all others by its seconds. */
let last = 3000;
function endless(): { command: string; isGone: (id: number) => boolean } {
  const seconds = (last += 1);
  const isGone = (id: number): boolean => cluster.processes(`sleep\0${seconds}\0`, id).length === 0;
  return { command: `exec sleep ${seconds}`, isGone };
}

/** A shell script at a terminal of its own, which is closed when the process is killed. */
function atTerminal(script: string) {
  const job = execa("script", ["-qfec", script, "/dev/null"], { ...optionsOf(), buffer: false });
  let text = "";
  job.stdout?.setEncoding("utf8").on("data", (part: string) => (text += part));
  return { job, seen: () => text };
}

describe("a job", timeLimit(180), () => {
  it("whose mexecd is killed ends, is begun anew elsewhere where that is asked for, and the node takes jobs again", async () => {
    const { command, isGone } = endless();
    const script = `echo up; [ -e begun ] || { touch begun; ${command}; }`;
    const job = execa(mexec(), ["-v", "--retry", "1", "-n", "n[002-003]", "sh", "-c", script], optionsOf());
    assert.ok(job.stdout);
    await once(job.stdout, "data");
    const there = await whereRuns(isGone);
    const [mexecd] = cluster.processes("mexecd", there);
    assert.ok(mexecd !== undefined);
    process.kill(mexecd, "SIGKILL");
    const { exitCode, stdout, stderr } = await job;
    assert.equal(exitCode, 0, String(stderr));
    assert.equal(stdout, "up\nup");
    assert.match(String(stderr), /mexecd exited on its node[^]*retrying/);
    await until("the orphan is gone", () => isGone(there));
    await takesJobs(there);
  });

  it("ends with the terminal that it was started at, with one of its own or without", async () => {
    for (const words of ["--tty", ""]) {
      const { command, isGone } = endless();
      const { job, seen } = atTerminal(`${mexec()} ${words} -n n002 sh -c 'echo up; ${command}'`);
      await until("it runs", () => seen().includes("up") && !isGone(2));
      job.kill("SIGKILL");
      await job;
      await until("it is gone", () => isGone(2));
      await until("its client is gone", () => clients().length === 0);
    }
  });

  it("leaves the terminal as it was, however it ends", async () => {
    const endings: readonly [string, string, () => unknown][] = [
      ["by itself", "exit 3", () => undefined],
      ["by a signal", "kill -9 $$", () => undefined],
      ["by its client's end", endless().command, () => process.kill(clients()[0] ?? 0, "SIGTERM")],
      ["with its node", endless().command, () => cluster.end(3)],
    ];
    for (const [what, command, end] of endings) {
      const script = `stty -g; ${mexec()} --tty -n n003 sh -c 'echo up; ${command}'; echo; stty -g`;
      const { job, seen } = atTerminal(script);
      await until(what, () => seen().includes("up"));
      await end();
      await job;
      const modes = seen().match(/^[0-9a-f]+(?::[0-9a-f]+)+/gm) ?? [];
      assert.equal(modes.length, 2, seen());
      assert.equal(modes[0], modes[1], what);
    }
    cluster.start(3);
    await cluster.knows(1, everyone);
  });

  it("has arguments and variables as long as the kernel takes them", async () => {
    const long = "x\ty ".repeat(30_000);
    const script = 'printf %s "$1" | sha256sum; printf %s "$LONG" | sha256sum';
    const { stdout } = await execa(mexec(), ["-n", "n002", "sh", "-c", script, "sh", long], {
      ...optionsOf(),
      env: { ...cluster.command(1, "mexec").env, LONG: long },
    });
    const digest = createHash("sha256").update(long).digest("hex");
    assert.equal(stdout, `${digest}  -\n${digest}  -`);
  });

  it("waits for a reader that is slow, and nobody keeps what it says", async () => {
    const command = `${mexec()} -n n002 yes | (sleep 3; head -c 30M) | wc -c`;
    const before = largest();
    const job = execa("sh", ["-c", command], optionsOf());
    await sleep(2500);
    const grown = largest() - before;
    // It would be hundreds of megabytes a second.
    assert.ok(grown < 100, `${grown} MB more`);
    assert.equal((await job).stdout, String(30 << 20));
    await until("it is gone", () => cluster.processes("yes", 2).length === 0);
  });

  it("on a node whose disk is full says so with its own status", async () => {
    const full = join(cluster.shared, "full");
    mkdirSync(full);
    await execa("mount", ["-t", "tmpfs", "-o", "size=64k", "none", full]);
    try {
      const much = await cluster.run(1, "mexec", [
        "-n",
        "n002",
        "dd",
        "if=/dev/zero",
        "of=full/x",
        "bs=1M",
        "count=1",
      ]);
      assert.equal(much.exitCode, 1);
      assert.match(much.stderr, /No space left on device/);
    } finally {
      await execa("umount", [full]);
    }
  });

  it("that was interrupted is not begun anew when its node is lost", async () => {
    const { command, isGone } = endless();
    const script = `[ -e interrupted ] && exit; trap "touch interrupted" INT; ${command} & wait; wait`;
    const job = execa(mexec(), ["--retry", "1", "-n", "n[002-003]", "sh", "-c", script], optionsOf());
    const there = await whereRuns(isGone);
    job.kill("SIGINT");
    await until("it has the signal", () => existsSync(join(cluster.shared, "interrupted")));
    for (const pid of cluster.processes("mexecd", there)) process.kill(pid, "SIGKILL");
    const { signal, stderr } = await job;
    assert.equal(signal, "SIGINT", String(stderr));
    await until("the orphan is gone", () => isGone(there));
    await takesJobs(there);
  });
});

describe("two users", timeLimit(120), () => {
  const ada = { uid: 64_001, gid: 64_001 };
  const grace = { uid: 64_002, gid: 64_002 };

  it("see neither the other's files nor environment nor words, and end none of the other's jobs", async () => {
    const { command, isGone } = endless();
    const hers = `umask 077; mkdir ada; echo secret >ada/file; id -G; export SECRET=word; ${command}`;
    const job = cluster.run(1, "mexec", ["-n", "n002", "sh", "-c", hers, "private-word"], ada);
    await until("her job runs", () => !isGone(2));
    const [pid] = cluster.processes("sleep", 2);

    const tried = `id -G; cat ada/file; cat /proc/${pid}/environ; cat /proc/${pid}/fd/1; kill -9 ${pid}`;
    const his = await cluster.run(1, "mexec", ["-n", "n002", "sh", "-c", tried], grace);
    assert.equal(his.stdout, String(grace.gid));
    assert.equal(his.stderr.match(/Permission denied|not permitted/g)?.length, 4, his.stderr);
    const shown = (await cluster.run(1, "mps", ["-a", "--json"], grace)).stdout;
    assert.doesNotMatch(shown, /secret|private-word/);
    const [listed] = JSON.parse(shown) as { id: string; command: string[] }[];
    assert.deepEqual(listed?.command, ["sh"]);
    const refused = await cluster.run(1, "mkill", [listed?.id ?? ""], grace);
    assert.notEqual(refused.exitCode, 0);
    assert.match(refused.stderr, /belongs to another user/);

    assert.equal((await cluster.run(1, "mkill", [listed?.id ?? ""], ada)).exitCode, 0);
    assert.equal((await job).stdout, String(ada.gid));
    await until("it is gone", () => isGone(2));
  });
});

/** Which of n002 and n003 has been given an endless process, once it has begun. */
async function whereRuns(isGone: (id: number) => boolean): Promise<number> {
  await until("it runs", () => !isGone(2) || !isGone(3));
  return isGone(2) ? 3 : 2;
}

async function takesJobs(id: number): Promise<void> {
  await until("the next mexecd is there", async () => {
    return (await cluster.run(1, "mexec", ["-n", `n00${id}`, "true"])).exitCode === 0;
  });
}

/** Every mexec of this rack. */
function clients(): number[] {
  return cluster.processes(mexec());
}

/** Of everything that a job's output passes, in MB. */
function largest(): number {
  const pids = [
    ...[1, 2].flatMap((id) => [
      ...cluster.processes(process.execPath, id),
      ...cluster.processes("mexecd", id),
    ]),
    ...clients(),
  ];
  const sizes = pids.map((pid) => {
    const kibibytes = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
    return (Number(kibibytes) * 1024) / 1e6;
  });
  return sizes.reduce((sum, size) => sum + size, 0);
}
