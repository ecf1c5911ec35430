import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { criuCommand } from "../support/images/criu-image.ts";
import {
  assertUnmovedOutput,
  compileMigrationJob,
  killMigratables,
  type MigratableJob,
} from "../support/migration/migration-job.ts";
import { createMigrationRack, type MigrationRack } from "../support/migration/migration-rack.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/**
 * Real agents and the real CRIU, in network namespaces. The jobs are root's, since CRIU needs CAP_SYS_RESOURCE for those of other users
 * and containers lack it.
 */
let rack: MigrationRack;
let program: string;
let criu: string;
const size = ["16", "50"];
const inShared = (name: string): string => join(rack.cluster.shared, name);

before(async () => {
  criu = `exec ${await criuCommand()} "$@"`;
  rack = await createMigrationRack({ uid: 0, gid: 0 });
  rack.installCriu(criu);
  program = await compileMigrationJob(rack.cluster.shared);
}, timeLimit(900));

afterEach(killMigratables);
after(() => rack.cluster.dispose());

async function move(id: string, node: string): Promise<void> {
  const { stdout, stderr } = await rack.migrate(id, node);
  assert.match(stdout, new RegExp(`^moved ${id} from n00\\d to ${node}; it was paused for \\d+ ms$`), stderr);
}

let logs = 0;
async function startWorker(node: string): Promise<MigratableJob & { log: string }> {
  const log = inShared(`log-${(logs += 1)}`);
  const job = await rack.start("-n", node, program, ...size, "0", log);
  await job.progresses();
  return { ...job, log };
}

/** The log file would show lines twice if two copies had run. */
async function finishWorker(job: MigratableJob & { log: string }): Promise<void> {
  await job.progresses();
  job.child.kill("SIGUSR1");
  assert.equal(await job.ended, 7, job.stderr());
  await assertUnmovedOutput(program, size, job.stdout());
  assert.ok(readFileSync(job.log, "utf8") === job.stdout());
  await until("no copy is left", () => rack.cluster.processes(program).length === 0);
}

describe("a job that moves", timeLimit(300), () => {
  it("keeps its memory, files, output, signals and exit status, also to and from its home node", async () => {
    const job = await startWorker("n001");
    for (const node of ["n002", "n003", "n001", "n003"]) await move(job.id, node);
    const { node, moves, home, cpuSeconds = 0 } = (await rack.record(job.id)) ?? {};
    assert.deepEqual({ node, moves, home }, { node: "n003", moves: 4, home: "n001" });
    assert.ok(cpuSeconds > 0);
    assert.match((await rack.cluster.run(2, "mps", [])).stdout, /NODE +MOVES[^]* n003 +4 /);
    await finishWorker(job);
    assert.deepEqual(job.moves(), ["n001 to n002", "n002 to n003", "n003 to n001", "n001 to n003"]);
  });

  it("can be a task of a list, which prints the move and still fails for background processes", async () => {
    const wait = "until [ -e list-go ]; do sleep 0.1; done";
    const lines = [
      `touch up1; ${wait}; (sleep 0.3; echo late) & true`,
      `touch up2; ${wait}; sleep 3300 & true`,
    ];
    writeFileSync(inShared("tasks"), `${lines.join("\n")}\n`);
    const options = [
      "--migratable",
      "--verbose",
      "--json",
      "--jobs",
      "2",
      "-n",
      "n002",
      "-C",
      rack.cluster.shared,
    ];
    const list = rack.cluster.run(1, "mexec", ["--list", inShared("tasks"), ...options]);
    const running = until("the tasks run", () => existsSync(inShared("up1")) && existsSync(inShared("up2")));
    assert.equal((await Promise.race([running, list]))?.stderr, undefined);
    for (const { id, moves } of await rack.jobs()) if (moves !== undefined) await move(id, "n003");
    writeFileSync(inShared("list-go"), "");
    const { stdout, stderr, exitCode } = await list;
    assert.equal(exitCode, 1, stderr);
    for (const line of [1, 2])
      assert.match(stderr, new RegExp(`^mexec: line ${line}: moved from n002 to n003$`, "m"));
    const { tasks } = JSON.parse(stdout) as { tasks: { node: string; exitStatus: number; log: string }[] };
    assert.deepEqual(
      tasks.map(({ node, exitStatus }) => `${node} ${exitStatus}`),
      ["n003 0", "n003 255"],
    );
    const [done, failed] = tasks.map(({ log }) => readFileSync(log, "utf8"));
    assert.equal(done, "late\n");
    assert.match(failed ?? "", /the command has left background processes/);
    await until("they are killed", () => rack.cluster.processes("sleep\x003300\0").length === 0);
  });

  it("keeps its time limit, and can move when only its background work is left", async () => {
    const mexec = (...words: string[]) =>
      rack.cluster.run(1, "mexec", ["--migratable", "-n", "n002", "-C", rack.cluster.shared, ...words]);
    const limit = ["--timeout", `${scaled(10_000) / 1000}`];
    const background = "(until [ -e left-go ]; do sleep 0.1; done; echo late >left-result) & touch left-up";
    const attached = mexec(...limit, "sh", "-c", "touch limited-up; exec sleep 3300");
    const { stdout: limited } = await mexec("-d", ...limit, "sleep", "3300");
    const { stdout: left } = await mexec("-d", "sh", "-c", background);
    await until("the jobs run", () => existsSync(inShared("limited-up")) && existsSync(inShared("left-up")));
    for (const { id, moves } of await rack.jobs()) if (moves !== undefined) await move(id, "n003");
    writeFileSync(inShared("left-go"), "");
    const statusOf = async (id: string) => (await rack.cluster.run(1, "mps", ["--wait", id])).exitCode;
    assert.deepEqual(
      [(await attached).exitCode, await statusOf(limited), await statusOf(left)],
      [124, 124, 0],
    );
    assert.equal(readFileSync(inShared("left-result"), "utf8"), "late\n");
  });

  it("passes every byte of input and output through a pipeline, with full pipes and a reader that pauses", async () => {
    const job = await rack.start("-n", "n002", "sh", "-c", "cat | cat; echo finished >&2; exit 3");
    const input = randomBytes(24 << 20);
    const third = input.length / 3;
    job.child.stdout.pause();
    job.child.stdin.write(input.subarray(0, third));
    await move(job.id, "n003");
    await move(job.id, "n001");
    job.child.stdout.resume();
    let at = third;
    const feeder = setInterval(
      () => at < 2 * third && job.child.stdin.write(input.subarray(at, (at += 8192))),
      1,
    );
    for (const node of ["n002", "n003", "n002"]) await move(job.id, node);
    clearInterval(feeder);
    job.child.stdin.end(input.subarray(at));
    assert.equal(await job.ended, 3);
    assert.ok(job.bytes().equals(input));
    assert.equal(job.stderr(), "finished\n");
  });

  it("reads input that had ended before the move, and dies of a signal after it", async () => {
    const script = "echo up; until [ -e go ]; do sleep 0.05; done; cat; exec sleep 3100";
    const job = await rack.start("-n", "n002", "sh", "-c", script);
    job.child.stdin.end("all of it\n");
    await job.printed("up");
    await move(job.id, "n003");
    writeFileSync(inShared("go"), "");
    await job.printed("all of it\n");
    assert.equal((await rack.cluster.run(2, "mkill", ["-HUP", job.id])).exitCode, 0);
    assert.equal(await job.ended, "SIGHUP");
  });

  it("receives each signal that is sent during the move once, and no SIGCONT", async () => {
    const traps = 'trap "echo usr1" USR1; trap "echo cont" CONT; trap "exit 0" TERM';
    const job = await rack.start(
      "-n",
      "n002",
      "bash",
      "-c",
      `${traps}; echo up; while :; do read -t 0.02; done`,
    );
    await job.printed("up");
    const state = { moving: true };
    const moves = (async () => {
      for (const node of ["n003", "n001", "n002", "n003"]) await move(job.id, node);
    })().finally(() => (state.moving = false));
    let expected = "up\n";
    for (let count = 0; state.moving; count += 1) {
      if (count % 2 === 0) job.child.kill("SIGUSR1");
      else assert.equal((await rack.cluster.run(2, "mkill", ["-USR1", job.id])).stderr, "");
      await job.printed((expected += "usr1\n"));
    }
    await moves;
    job.child.kill("SIGTERM");
    assert.equal(await job.ended, 0);
    assert.equal(job.stdout(), expected);
  });

  it("stays stopped if it was stopped", async () => {
    const job = await startWorker("n002");
    const status = (): string => readFileSync(`/proc/${rack.cluster.processes(program)[0]}/status`, "utf8");
    await rack.cluster.run(1, "mkill", ["-STOP", job.id]);
    await until("it stops", () => status().includes("T (stopped)"));
    await move(job.id, "n003");
    await until("the original is gone", () => rack.cluster.processes(program).length === 1);
    await until("the copy is stopped", () => status().includes("T (stopped)"));
    await rack.cluster.run(1, "mkill", ["-CONT", job.id]);
    await finishWorker(job);
  });

  it("can be detached, and is moved off a node that is drained", async () => {
    const argv = ["--migratable", "--detach", "-o", "detached.out", "-n", "n002", program, ...size, "0"];
    const { stdout: id } = await rack.cluster.run(1, "mexec", argv);
    await until("it runs", () => existsSync(inShared("detached.out")));
    rack.cluster.change(2, { drained: true });
    await until("it has moved", async () => (await rack.record(id))?.moves === 1);
    rack.cluster.change(2, { drained: false });
    await rack.cluster.run(1, "mkill", ["-USR1", id]);
    await until("it has ended", async () => (await rack.jobs()).length === 0);
    const outputOf = () => readFileSync(inShared("detached.out"), "utf8");
    await until("its status is in the output", () => outputOf().includes("mexec: "));
    const [output, lastLine] = outputOf().split("mexec: ");
    await assertUnmovedOutput(program, size, output);
    assert.match(lastLine, new RegExp(`^job ${id} exited with status 7 on n00[13]\n$`));
  });

  it("can have threads", async () => {
    const job = await rack.start("-n", "n002", "sh", "-c", "xz -0 -T2 --block-size=64KiB | xz -d");
    const input = randomBytes(2 << 20);
    job.child.stdin.write(input.subarray(0, 1 << 20));
    await until("it has output", () => job.bytes().length > 0);
    await move(job.id, "n003");
    job.child.stdin.end(input.subarray(1 << 20));
    assert.equal(await job.ended, 0);
    assert.ok(job.bytes().equals(input));
  });
});

describe("a move that fails leaves the original running", timeLimit(600), () => {
  const setLink = (state: string) => {
    const host = rack.cluster.rack.client("n003");
    return rack.cluster.rack.exec(host, ["ip", "link", "set", host.device, state]);
  };
  const faults: Record<string, { apply: () => Promise<unknown>; undo: () => unknown }> = {
    "the target's network is cut": { apply: () => setLink("down"), undo: () => setLink("up") },
    "the target's agent is killed": { apply: () => rack.cluster.end(3), undo: () => rack.cluster.start(3) },
  };
  const wait = (): string =>
    `touch ${inShared("reached")}; while [ -e ${inShared("reached")} ]; do sleep 0.02; done`;
  /** Each stops CRIU at a stage, until the file `reached` is removed. */
  const stages: Record<string, () => void> = {
    "before the job is frozen": () =>
      rack.installCriu(`[ $1 != page-server ] || { ${wait()}; }; ${criu}`, [3]),
    "during the dump": () => rack.installCriu(`[ $1 != dump ] || { ${wait()}; }; ${criu}`, [2]),
    "when the copy has been restored": () => {
      const script = `#!/bin/sh\n[ $CRTOOLS_SCRIPT_ACTION != post-restore ] || { ${wait()}; }\n`;
      writeFileSync(inShared("stall"), script, { mode: 0o755 });
      rack.installCriu(`[ $1 != restore ] || set -- "$@" --action-script ${inShared("stall")}; ${criu}`, [3]);
    },
  };
  for (const [fault, { apply, undo }] of Object.entries(faults))
    for (const [stage, stall] of Object.entries(stages))
      it(`${fault} ${stage}`, async () => {
        const job = await startWorker("n002");
        stall();
        const moving = rack.migrate(job.id, "n003");
        await until("the stage is reached", () => existsSync(inShared("reached")));
        await apply();
        rmSync(inShared("reached"));
        const { exitCode, stderr } = await moving;
        assert.equal(exitCode, 1);
        assert.match(stderr, /^cannot move .*n003/);
        await job.progresses();
        await undo();
        rack.installCriu(criu);
        await rack.settled();
        await until("it can move again", async () => (await rack.migrate(job.id, "n003")).exitCode === 0);
        await finishWorker(job);
      });

  it("one of its files is replaced with a link to another file, which CRIU would open as root", async () => {
    const [own, other] = [inShared("own"), inShared("other")];
    for (const file of [own, other]) writeFileSync(file, "same size\n");
    const job = await rack.start("-n", "n002", "sh", "-c", "exec 5<>own; echo up; exec cat");
    await job.printed("up");
    rack.installCriu(`[ $1 != restore ] || ln -sf ${other} ${own}; ${criu}`, [3]);
    const { stderr } = await rack.migrate(job.id, "n003");
    rack.installCriu(criu);
    assert.equal(stderr, `cannot move ${job.id}: n003: ${own} is not the file that the job had open`);
    job.child.stdin.end();
    assert.equal(await job.ended, 0);
  });

  it("CRIU cannot restore the job, and mps shows its error", async () => {
    const job = await startWorker("n002");
    rack.installCriu(`[ $1 != restore ] || rm $4/inventory.img; ${criu}`, [3]);
    assert.match((await rack.migrate(job.id, "n003")).stderr, /n003: criu restore failed: Unexpected EOF/);
    assert.match((await rack.record(job.id))?.cannotMove ?? "", /criu restore failed/);
    rack.installCriu(criu);
    await finishWorker(job);
  });
});
