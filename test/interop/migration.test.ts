import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { after, afterEach, before, describe, it } from "node:test";
import { execa } from "execa";
import { stayingJobs } from "../../server/cli/commands/jobs/staying-jobs.ts";
import { command } from "../support/lab/boot-lab.ts";
import { jobUser, killMigratables } from "../support/migration/migration-job.ts";
import { createMigrationRack, type MigrationRack } from "../support/migration/migration-rack.ts";
import { serveHead } from "../support/head/served-head.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Migratable jobs on real agents whose CRIU is missing or fails. migration.full.test.ts has the moves. */
let rack: MigrationRack;

/** Like a CRIU that is too old for the kernel: it serves pages, but cannot dump. */
const failingCriu = `case $1 in
  page-server) printf '\\0' >&4; exec cat <&3 ;;
  dump) echo "(00.01) Error (criu/vdso.c:381): vdso: Unexpected rt vDSO area bounds" >$8/$4 ;;
esac
exit 1`;

before(async () => {
  rack = await createMigrationRack(jobUser);
  rack.installCriu(failingCriu);
});

afterEach(killMigratables);
after(() => rack.cluster.dispose());

describe("a migratable job", timeLimit(180), () => {
  it("has the streams, user and exit status of any other job, on its home node and elsewhere", async () => {
    for (const node of ["n001", "n002"]) {
      const job = await rack.start("-n", node, "sh", "-c", "cat; id -u >&2; exit 130");
      assert.match(job.id, /^n001:\w+-\d+$/);
      const input = randomBytes(3 << 20);
      job.child.stdin.end(input);
      assert.equal(await job.ended, 130);
      assert.ok(job.bytes().equals(input));
      assert.equal(job.stderr(), "60000\n");
    }
    const missing = await rack.cluster.run(1, "mexec", ["--migratable", "./no-such-program"], jobUser);
    assert.equal(missing.exitCode, 127);
    const tied = await rack.cluster.run(
      1,
      "mexec",
      ["-v", "--best", "--migratable", "test", "-d", "/tmp"],
      jobUser,
    );
    assert.match(tied.stderr, /starting on n001: \/tmp is not shared with other nodes\n.*running on n001/s);
  });

  it("dies of a signal from mexec or mkill, and with its mexec", async () => {
    const start = async () => {
      const job = await rack.start("-n", "n002", "sh", "-c", "setsid sleep 3200 & echo up; exec sleep 3200");
      await job.printed("up");
      return job;
    };
    const [first, second, third] = await Promise.all([start(), start(), start()]);
    first.child.kill("SIGINT");
    await rack.cluster.run(3, "mkill", ["-KILL", second.id], jobUser);
    third.child.kill("SIGKILL");
    assert.deepEqual([await first.ended, await second.ended], ["SIGINT", "SIGKILL"]);
    await until("all processes are gone", () => rack.cluster.processes("sleep\x003200\0").length === 0);
  });

  it("continues with all its input after a dump has failed, and mps shows CRIU's error", async () => {
    const job = await rack.start("-n", "n002", "cat");
    const input = randomBytes(6 << 20);
    job.child.stdout.pause();
    job.child.stdin.end(input);
    const reason = "criu dump failed: vdso: Unexpected rt vDSO area bounds";
    const { stderr, exitCode } = await rack.migrate(job.id, "n003");
    assert.deepEqual([stderr, exitCode], [`cannot move ${job.id}: ${reason}`, 1]);
    const { stdout } = await rack.cluster.run(3, "mps", [], jobUser);
    assert.match(stdout, /MEMORY +NODE +MOVES +COMMAND\n.* n002 +0 +cat\n/);
    assert.ok(stdout.endsWith(`\n${job.id} cannot move: ${reason}`), stdout);
    job.child.stdout.resume();
    assert.equal(await job.ended, 0);
    assert.ok(job.bytes().equals(input));
  });

  it("is not frozen before the target's page server has started", async (t) => {
    const steps = `${rack.cluster.shared}/steps`;
    t.after(() => rack.installCriu(failingCriu));
    rack.installCriu(
      `[ $1 != page-server ] || sleep 0.3\n[ $1 = check ] || echo $1 >>${steps}\n${failingCriu}`,
    );
    const job = await rack.start("-n", "n002", "cat");
    await rack.migrate(job.id, "n003");
    assert.equal(readFileSync(steps, "utf8"), "page-server\ndump\n");
  });

  it("that holds a connection, a device, a lock or a local file keeps running, and mps shows why", async (t) => {
    const { cluster } = rack;
    const listen = 'require("net").createServer().listen(7000, "127.0.0.1", () => console.log("up"))';
    const server = cluster.rack.spawn(cluster.rack.client("n002"), [process.execPath, "-e", listen]);
    await new Promise((resolve) => server.stdout?.once("data", resolve));
    const local = `/tmp/migration-test-${process.pid}`;
    t.after(() => rmSync(local, { force: true }));
    const cases = {
      "exec 5<>/dev/tcp/127.0.0.1/7000": "it has a TCP connection",
      "exec 5</dev/ptmx": "it uses the device /dev/ptmx",
      "exec 5>locked; flock 5": `it holds a lock on ${cluster.shared}/locked`,
      [`exec 5>${local}`]: `it uses ${local}, which is not shared with other nodes`,
      "cd /tmp": "its working directory /tmp is not shared with other nodes",
    };
    for (const [script, reason] of Object.entries(cases)) {
      const job = await rack.start("-n", "n002", "bash", "-c", `${script}; echo up; read line; echo $line`);
      await job.printed("up");
      assert.equal((await rack.record(job.id))?.cannotMove, reason);
      assert.equal((await rack.migrate(job.id)).stderr, `cannot move ${job.id}: ${reason}`);
      job.child.stdin.end("still here\n");
      assert.deepEqual([await job.ended, job.stdout()], [0, "up\nstill here\n"]);
    }
  });

  it("stays for a closed local file that is not its own temporary file, until that is deleted", async (t) => {
    const file = `/dev/shm/migration-test-${process.pid}`;
    const remove = () => rmSync(file, { recursive: true, force: true });
    t.after(remove);
    const create = () => execa("install", ["-m", "600", "/dev/null", file], jobUser);
    const written = `it has written ${file}, which is not shared with other nodes`;
    const used = `its temporary file ${file} has been used by a process outside the job`;
    for (const { earlier, script, later, reason } of [
      { script: "echo x >$0", reason: written },
      // The deleted files make the tracker prune its table.
      { script: "mkdir $0; seq -f $0-%g 3000 | xargs touch; rm $0-*", reason: written },
      { earlier: create, script: "echo x >>$0", reason: written },
      { earlier: create, script: "sed -i s/a/b/ $0", reason: written },
      { earlier: create, script: "cat $0", reason: written.replace("written", "read") },
      { script: "umask 077; echo x >$0", later: () => readFileSync(file), reason: used },
      { script: "mkdir -m 700 $0", later: () => writeFileSync(`${file}/other`, ""), reason: used },
    ]) {
      await earlier?.();
      const job = await rack.start("-n", "n002", "sh", "-c", `umask 022; ${script}; echo up; read _`, file);
      await job.printed("up");
      if (later !== undefined) assert.equal((await rack.record(job.id))?.cannotMove, undefined, script);
      later?.();
      assert.equal((await rack.migrate(job.id)).stderr, `cannot move ${job.id}: ${reason}`, script);
      const socket = rack.cluster.command(1, "mps").env["PROVISION_AGENT_SOCKET"];
      assert.deepEqual(await stayingJobs(socket, ["n002"]), [`job ${job.id} cannot leave n002: ${reason}`]);
      remove();
      assert.equal((await rack.migrate("--dry-run", job.id, "n003")).stderr, "", script);
      job.child.stdin.end("\n");
      assert.equal(await job.ended, 0);
    }
  });

  it("names the package to install if the source or the target has no CRIU", async (t) => {
    rmSync(rack.cluster.criu(3));
    t.after(() => rack.installCriu(failingCriu, [3]));
    const missing = "n003: CRIU is not installed; add the package criu to the node's image";
    const [there, elsewhere] = [await rack.start("-n", "n003", "cat"), await rack.start("-n", "n002", "cat")];
    assert.equal(there.stderr(), `mexec: warning: the job cannot move: ${missing}\n`);
    assert.equal((await rack.migrate(there.id, "n002")).stderr, `cannot move ${there.id}: ${missing}`);
    assert.equal(
      (await rack.migrate(elsewhere.id, "n003")).stderr,
      `cannot move ${elsewhere.id}: ${missing}`,
    );
    for (const job of [there, elsewhere]) job.child.stdin.end();
    assert.deepEqual([await there.ended, await elsewhere.ended], [0, 0]);
  });

  it("appears in the head's history when provision migrate is asked to move it", async (t) => {
    const { core } = await serveHead(t);
    const job = await rack.start("-n", "n002", "cat");
    const options = { env: rack.cluster.command(1, "mexec").env, reject: false };
    for (const argv of [["n003", "--dry-run"], ["n009"], ["n002"], ["n003", "--json"]])
      await execa(command, ["migrate", job.id, ...argv, "--config", core.config.file], options);
    const [failed, stayed, ...others] = await core.useCases.actions.list(10);
    assert.deepEqual([stayed?.summary, stayed?.error, others], [`migrate ${job.id} to n002`, undefined, []]);
    assert.match(failed?.error ?? "", /vdso/);
    job.child.stdin.end();
    assert.equal(await job.ended, 0);
  });

  it("is moved and signalled only by its user or root, and only to a node that takes it", async (t) => {
    const { cluster } = rack;
    const job = await rack.start("-n", "n002", "cat");
    const other = { uid: 60_001, gid: 60_001 };
    for (const [name, ...argv] of [["mexec", "--migrate"], ["mkill"]] as const) {
      const { stderr, exitCode } = await cluster.run(3, name, [...argv, job.id], other);
      assert.match(stderr, /belongs to another user/);
      assert.equal(exitCode, 1);
    }
    const provision = (...argv: string[]) =>
      execa(command, ["migrate", ...argv], { env: cluster.command(1, "mexec").env, reject: false });
    const { stdout } = await provision(job.id, "n003", "--dry-run", "--json");
    assert.deepEqual(JSON.parse(stdout), {
      job: job.id,
      moved: false,
      dryRun: true,
      from: "n002",
      to: "n003",
    });
    const unknown = await provision(job.id, "n009");
    assert.deepEqual([unknown.stderr, unknown.exitCode], ['provision: unknown node "n009"', 2]);
    assert.equal((await rack.migrate(job.id, "n002")).stdout, `${job.id} already runs on n002`);
    assert.match(
      (await rack.migrate("n002:17")).stderr,
      /only jobs started with mexec --migratable can move/,
    );
    assert.match((await rack.migrate("n002:m000000")).stderr, /not found on any reachable node/);
    assert.equal((await rack.migrate("./simulate")).exitCode, 2);
    assert.equal((await cluster.run(1, "mexec", ["--migratable", "--tty", "top"])).exitCode, 2);
    cluster.change(3, { guests: false });
    t.after(() => cluster.change(3, { guests: true }));
    await until("n003 refuses it", async () =>
      (await rack.migrate("--dry-run", job.id, "n003")).stderr.endsWith(
        "n003: it does not accept remote jobs",
      ),
    );
    cluster.change(2, { drained: true, evicts: true });
    assert.equal(await job.ended, 255);
    assert.match(job.stderr(), /n002 is drained/);
  });
});
