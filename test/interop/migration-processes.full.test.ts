import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { criuCommand } from "../support/images/criu-image.ts";
import { killMigratables } from "../support/migration/migration-job.ts";
import { createMigrationRack, type MigrationRack } from "../support/migration/migration-rack.ts";
import { checkOut, previousRelease } from "../support/releases/release-checkout.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** What a migratable job sees of processes and mounts, with real agents and the real CRIU. */
let rack: MigrationRack;
let criu: string;

/** Each node has its own mounts, which are shared as on a booted node. */
const mounts = "mount --make-rshared /";

before(async () => {
  criu = `${await criuCommand()} "$@"`;
  rack = await createMigrationRack({ uid: 0, gid: 0 }, mounts);
  rack.installCriu(`exec ${criu}`);
}, timeLimit(900));

afterEach(killMigratables);
after(() => rack.cluster.dispose());

/** Starts a shell as a migratable job. `run` returns the output of a command in it. */
async function startShell(node: string) {
  const job = await rack.start("-n", node, "bash");
  const run = async (command: string): Promise<string> => {
    const start = job.stdout().length;
    job.child.stdin.write(`{ ${command}\n} 2>&1; echo END\n`);
    await until(`${command} ends`, () => job.stdout().endsWith("END\n") && job.stdout().length > start);
    return job.stdout().slice(start, -"END\n".length).trim();
  };
  return { ...job, run, pid: Number(await run("echo $$")) };
}

async function move(id: string, node: string): Promise<void> {
  const { stdout, stderr } = await rack.migrate(id, node);
  assert.match(stdout, /^moved /, stderr);
}

const childPid = "sh -c 'echo $$'";
const ownName = "ps -o comm= -p $$";

describe("a migratable job", timeLimit(300), () => {
  it("and its children have other IDs than other jobs, before and after a move", async () => {
    const shells = await Promise.all([1, 2, 3, 4].map(() => startShell("n001")));
    const pids = shells.map(({ pid }) => pid);
    for (const shell of shells) pids.push(Number(await shell.run(childPid)));
    assert.equal(new Set(pids).size, 8, pids.join());
    const later: number[] = [];
    for (const shell of shells) {
      await move(shell.id, "n002");
      assert.equal(await shell.run("echo $$"), `${shell.pid}`);
      later.push(Number(await shell.run(childPid)));
    }
    assert.equal(new Set(later).size, 4, later.join());
    assert.ok(Math.min(...later) > 300, later.join());
  });

  it("holds its command's ID on the node too, and keeps the node's limit for IDs", async () => {
    const shell = await startShell("n001");
    assert.match(readFileSync(`/proc/${shell.pid}/status`, "utf8"), RegExp(`NSpid:(\t${shell.pid}){2}\n`));
    const limit = readFileSync("/proc/sys/kernel/pid_max", "utf8").trim();
    assert.equal(await shell.run("cat /proc/sys/kernel/pid_max"), limit);
    await move(shell.id, "n002");
    assert.equal(await shell.run("cat /proc/sys/kernel/pid_max"), limit);
  });

  it("does not move to a node where another job has one of its IDs", async () => {
    const argv = ["--detach", "-o", "/dev/null", "-n", "n002", "sleep", "3301"];
    const { stdout: plainJob } = await rack.cluster.run(1, "mexec", argv);
    await until("the plain job runs", () => rack.cluster.processes("sleep\x003301\0").length === 1);
    const [plainPid = 0] = rack.cluster.processes("sleep\x003301\0");
    const [other, shell] = [await startShell("n002"), await startShell("n001")];
    for (const pid of [plainPid, other.pid]) {
      await shell.run(`echo ${pid - 1} >/proc/sys/kernel/ns_last_pid; sleep 3300 &`);
      const reason = `n002: another job there also has the process ID ${pid}`;
      assert.equal((await rack.migrate(shell.id, "n002")).stderr, `cannot move ${shell.id}: ${reason}`);
      await shell.run("kill $!; wait");
    }
    await rack.cluster.run(1, "mkill", [plainJob]);
    await move(shell.id, "n002");
  });

  it("sees its own processes in /proc, also after moves and after CRIU has failed or been killed", async (t) => {
    t.after(() => rack.installCriu(`exec ${criu}`));
    const shell = await startShell("n001");
    const helper = await shell.run("sleep 3300 & echo $!; until pgrep -x sleep >/dev/null; do :; done");
    const seesItself = async (): Promise<void> => {
      assert.equal(await shell.run(`${ownName}; pgrep -P $$ -x sleep`), `bash\n${helper}`);
      assert.equal(await shell.run("pgrep -x 'mexecd|kthreadd'"), "");
    };
    await seesItself();
    for (const node of ["n002", "n003", "n001"]) {
      await move(shell.id, node);
      await seesItself();
    }
    for (const [fault, reason] of [
      ["exit 1", /criu dump failed/],
      ["kill -KILL $$", /criu dump failed: killed by SIGKILL/],
    ] as const) {
      rack.installCriu(`[ $1 != dump ] || ${fault}; exec ${criu}`, [1]);
      assert.match((await rack.migrate(shell.id, "n002")).stderr, reason);
      await seesItself();
    }
  });

  it("sees the file systems that its node mounts later, and keeps none that the node unmounts", async () => {
    const shell = await startShell("n001");
    const [early, late] = ["early", "late"].map((name) => join(rack.cluster.place, name));
    for (const directory of [early, late]) mkdirSync(directory);
    // A command for the client's own node would run in the client's process, among this machine's mounts.
    const onNode = async (node: string, script: string): Promise<void> => {
      const { stderr, exitCode } = await rack.cluster.run(3, "mexec", [
        "-N",
        "-n",
        node,
        "sh",
        "-ec",
        script,
      ]);
      assert.equal(exitCode, 0, stderr);
    };
    const visible = () => shell.run("grep -o '^test-[a-z]*' /proc/mounts");
    await onNode("n001", `mount -t tmpfs test-first ${late}`);
    assert.equal(await visible(), "test-first");
    await onNode("n002", `mount -t tmpfs test-early ${early}`);
    await move(shell.id, "n002");
    assert.equal(await visible(), "test-early");
    await onNode("n002", `mount -t tmpfs test-late ${late}; umount ${early}`);
    assert.equal(await visible(), "test-late");
    await onNode("n001", `umount ${late}`);
    await onNode("n002", `umount ${late}`);
    assert.equal(await visible(), "");
  });
});

describe("during an upgrade, while n003 runs the previous release", timeLimit(600), () => {
  before(async () => {
    const { cluster } = rack;
    const [checkout, build] = [join(cluster.place, "release"), join(cluster.place, "release-build")];
    await checkOut(previousRelease.commit, checkout);
    const { cachedNativeProgram } = await import(join(checkout, "test/support/jobs/cached-compiler.ts"));
    const { bundledAgent } = await import(join(checkout, "test/support/cluster/cluster-rack.ts"));
    mkdirSync(build);
    const program = await cachedNativeProgram(join(build, "native"));
    await cluster.end(3, "SIGTERM");
    cluster.start(3, undefined, mounts, { program, agent: await bundledAgent(build) });
    await rack.settled();
    await until("n003 runs jobs", async () => {
      return (await cluster.run(1, "mexec", ["-N", "-n", "n003", "true"])).exitCode === 0;
    });
  }, timeLimit(300));

  it("a drain moves its jobs, and they can move again", async (t) => {
    const shells = await Promise.all([1, 2, 3].map(() => startShell("n003")));
    for (const shell of shells) {
      await shell.run("kept=$RANDOM$RANDOM; echo $kept >kept-$kept; sleep 3300 </dev/null &");
    }
    rack.cluster.change(3, { drained: true });
    t.after(() => rack.cluster.change(3, { drained: false }));
    await until("n003 is empty", async () => {
      const left = (await rack.jobs()).filter(({ node, state }) => node !== "n003" && state === "running");
      return left.length === shells.length;
    });
    for (const shell of shells) {
      const node = (await rack.record(shell.id))?.node;
      await move(shell.id, node === "n001" ? "n002" : "n001");
      assert.equal(await shell.run(`[ $(<kept-$kept) = $kept ] && kill $! && ${ownName}`), "bash");
    }
    const [first, second, third] = shells;
    first.child.stdin.end("exit 7\n");
    second.child.kill("SIGHUP");
    third.child.stdin.end();
    assert.deepEqual(await Promise.all(shells.map(({ ended }) => ended)), [7, "SIGHUP", 0]);
  });

  it("jobs of both releases move to it and back", async () => {
    await until("n003 runs jobs", async () => {
      return (await rack.cluster.run(1, "mexec", ["-N", "-n", "n003", "true"])).exitCode === 0;
    });
    const [old, current] = [await startShell("n003"), await startShell("n002")];
    for (const shell of [old, current]) {
      for (const node of ["n001", "n003", "n002"]) await move(shell.id, node);
      assert.equal(await shell.run(ownName), "bash");
    }
  });
});
