import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, before, test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";
import {
  assertUnmovedOutput,
  compileMigrationJob,
  killMigratables,
  type MigratableJob,
} from "../../support/migration/migration-job.ts";
import { scaled } from "../../support/general/time-limit.ts";

const nodes = ["n001", "n002", "n003"];

/** Large enough for a pre-dump. */
const size = ["16", "10"];

/** Stops where it is told to, until /run/reached is removed. Agents prefer /usr/local/sbin/criu to the package's. */
const stallingCriu = `#!/bin/sh
stall() { touch /run/reached; while [ -e /run/reached ]; do sleep 0.2; done; }
if [ -n "$CRTOOLS_SCRIPT_ACTION" ]; then
  [ "$CRTOOLS_SCRIPT_ACTION" != post-restore ] || stall
  exit 0
fi
case $1:$(cat /run/stall-at) in
  dump:dump) stall ;;
  restore:restore) set -- "$@" --action-script "$0" ;;
esac
exec /usr/sbin/criu "$@"
`;

type Worker = MigratableJob & { log: string };

/** Registers the tests of moving jobs, for a lab with the nodes n001 to n003. The last one powers off n003. */
export function migrationTests(cluster: BootLab): void {
  const { on, lab, provision } = cluster;
  const jobs = labJobs(cluster);
  let program: string;
  let logs = 0;

  before(async () => {
    await jobs.prepare(nodes);
    program = await compileMigrationJob(jobs.directory);
    writeFileSync(join(cluster.paths.shared, "criu"), stallingCriu, { mode: 0o755 });
  });

  afterEach(killMigratables);

  /** The agents learn of an undrain only after the command has returned. */
  const acceptsJobs = (node: string) =>
    eventually(
      `${node} accepts jobs`,
      120,
      async () => (await jobs.run("mexec", ["-N", "-n", node, "true"])).exitCode === 0 || undefined,
    );

  async function startWorker(node: string): Promise<Worker> {
    const log = join(jobs.directory, `log-${process.pid}-${(logs += 1)}`);
    const job = await jobs.start("-n", node, "--memory", "32M", program, ...size, "0", log);
    await job.progresses();
    return { ...job, log };
  }

  /** The log file on NFS would show lines twice if two copies had run. */
  async function finishWorker(job: Worker): Promise<void> {
    await job.progresses();
    job.child.kill("SIGUSR1");
    assert.equal(await job.ended, 7, job.stderr());
    await assertUnmovedOutput(program, size, job.stdout());
    assert.ok(readFileSync(job.log, "utf8") === job.stdout(), "the log differs from the output");
  }

  test("a user's job moves with its file on NFS, on request and when its node is drained", async (t) => {
    const job = await startWorker("n001");
    const stranger = await jobs.run("mexec", ["--migrate", job.id, "n002"], { uid: 60_001, gid: 60_001 });
    assert.notEqual(stranger.exitCode, 0);
    assert.equal((await jobs.record(job.id))?.moves, 0);

    const own = await jobs.run("mexec", ["--migrate", job.id, "n002"]);
    assert.match(own.stdout, /^moved \S+ from n001 to n002/, own.stderr);
    t.diagnostic(own.stdout);
    t.diagnostic(expectSuccess(await provision("migrate", job.id, "n003"), ["migrate"]).stdout);
    expectSuccess(await provision("drain", "n003", "--timeout", `${scaled(300)}`), ["drain"]);
    expectSuccess(await provision("undrain", "n003"), ["undrain"]);
    const { node, moves } = (await jobs.record(job.id)) ?? {};
    assert.equal(moves, 3);
    assert.notEqual(node, "n003");
    await finishWorker(job);
  });

  test("a drain moves a user's temporary files with the job, and names a job that a local file keeps", async (t) => {
    for (const node of nodes) await acceptsJobs(node);
    const script = `log=$(mktemp); work=$(mktemp -d); echo one >>$log; echo kept >$work/file
      echo up; cat; echo two >>$log; cat $log $work/file; rm -r $log $work; hostname`;
    const moving = await jobs.start("-n", "n001", "sh", "-ec", script);
    const fixed = "umask 022; echo one >/var/tmp/fixed; echo up; cat - /var/tmp/fixed; rm /var/tmp/fixed";
    const staying = await jobs.start("-n", "n001", "sh", "-ec", fixed);
    for (const job of [moving, staying]) await job.printed("up\n");
    t.after(async () => {
      await provision("undrain", "n001");
      await acceptsJobs("n001");
    });

    const { stderr } = await provision("drain", "n001", "--timeout", "5");
    assert.match(stderr, new RegExp(`job ${staying.id} cannot leave n001: it has written /var/tmp/fixed,`));
    staying.child.stdin.end();
    assert.deepEqual([await staying.ended, staying.stdout()], [0, "up\none\n"]);

    expectSuccess(await provision("drain", "n001", "--timeout", `${scaled(300)}`), ["drain"]);
    moving.child.stdin.end();
    assert.equal(await moving.ended, 0, moving.stderr());
    assert.match(moving.stdout(), /^up\none\ntwo\nkept\nn00[23]\n$/);
  });

  /** Applies a fault while a move from n002 to n003 is held at a step of CRIU on `node`. The job must stay, and go on. */
  async function failMove(node: string, step: string, fault: () => Promise<unknown>): Promise<Worker> {
    await jobs.prepare(nodes);
    // Before the job starts: a login is enough load to make it move by itself.
    await on(node, `echo ${step} >/run/stall-at; rm -f /run/reached; cp /shared/criu /usr/local/sbin/`);
    const job = await startWorker("n002");
    const moving = jobs.run("mexec", ["--migrate", job.id, "n003"]);
    await on(
      node,
      "timeout 300 sh -c 'until [ -e /run/reached ]; do sleep 0.5; done' && rm /usr/local/sbin/criu",
    );
    await fault();
    const { exitCode, stderr } = await moving;
    assert.equal(exitCode, 1);
    assert.match(stderr, /^cannot move .*n003/);
    await job.progresses();
    return job;
  }

  test("the target's cable is cut during the dump: the job stays, and can move later", async () => {
    const job = await failMove("n002", "dump", async () => {
      expectSuccess(await lab("cut", "n003", "onboard/1"), ["lab cut"]);
      await on("n002", "rm /run/reached");
    });
    expectSuccess(await lab("reconnect", "n003", "onboard/1"), ["lab reconnect"]);
    await eventually(
      "the job can move again",
      300,
      async () => (await jobs.run("mexec", ["--migrate", job.id, "n003"])).exitCode === 0 || undefined,
    );
    await finishWorker(job);
  });

  test("the target's agent is killed when the copy has been restored: the copy never runs", async () => {
    const kill = "systemctl kill --kill-whom=main --signal=KILL provision-agent; rm /run/reached";
    const job = await failMove("n003", "restore", () => on("n003", kill));
    await eventually(
      "n003 has no copy",
      120,
      async () => (await on("n003", "grep -lx migration-job /proc/[0-9]*/comm || true")) === "" || undefined,
    );
    await finishWorker(job);
  });

  test("the target is powered off when the copy has been restored: the original goes on", async () => {
    const off = async (): Promise<unknown> => expectSuccess(await lab("power", "n003", "off"), ["lab power"]);
    await finishWorker(await failMove("n003", "restore", off));
  });
}
