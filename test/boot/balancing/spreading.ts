import assert from "node:assert/strict";
import { loadavg } from "node:os";
import { afterEach, before, test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";
import {
  assertUnmovedOutput,
  compileMigrationJob,
  killMigratables,
  type MigratableJob,
} from "../../support/migration/migration-job.ts";
import { asUserIn } from "../../support/jobs/same-files.ts";

const nodes = ["n001", "n002", "n003"];
const size = ["2", "10"];

/** Sleeps while it allocates 1 MiB each second, so only its memory can make it move. It then prints the sum of its bytes. */
const growingJob = `$| = 1;
  for (1 .. shift) { push @blocks, "\\1" x 2**20; sleep 1 }
  print "grown\\n"; <STDIN>;
  $sum += tr/\\1// for @blocks; print "$sum\\n"`;

/** Registers the tests of automatic moves, for a lab with the nodes n001 to n003. */
export function spreadingTests(cluster: BootLab): void {
  const { on, provision } = cluster;
  const jobs = labJobs(cluster);
  const asUser = (node: string, script: string): Promise<string> => on(node, asUserIn("/shared", script));
  const listing = async (): Promise<string> => (await jobs.run("mps", [])).stdout;
  const since = (startMs: number): string =>
    `${Math.round((performance.now() - startMs) / 1000)} s (load of the host: ${loadavg()[0]?.toFixed(1)})`;

  before(async () => {
    // A slow node is up before it has mounted /shared, and the rest of its boot would count as load.
    for (const node of nodes) await on(node, "systemctl is-system-running --wait; ls /shared/");
    await jobs.prepare(nodes);
  });
  afterEach(killMigratables);

  /** Returns the remote jobs and the runnable tasks of each node, as `mon` shows them to a user. */
  async function monitored(): Promise<{ jobsGuest: number; runnable: number }[]> {
    const { members } = JSON.parse((await jobs.mon("--json")).stdout) as {
      members: { name: string; jobsGuest: number; runnable: number }[];
    };
    return nodes.map((node) => members.find(({ name }) => name === node) ?? assert.fail(node));
  }

  const monShows = (counts: readonly number[]) =>
    eventually(
      `mon shows ${counts.join(", ")} busy jobs`,
      120,
      async () => {
        const loads = await monitored();
        const matches = counts.every(
          (count, at) => loads[at]?.jobsGuest === count && loads[at].runnable >= 90 * count,
        );
        return matches ? (await jobs.mon()).stdout : undefined;
      },
      async () => JSON.stringify(await monitored()),
    );

  test("a job moves with its own /proc and its read lock on NFS, which no writer gets meanwhile", async (t) => {
    const file = `/shared/lock-${process.pid}`;
    await asUser("n001", `umask 0; echo data >${file}`);
    const script = `exec 5<${file}; flock -s 5; echo $$; read line; echo $$; cat /proc/$$/comm; cat >/dev/null`;
    const job = await jobs.start("-n", "n001", "--memory", "8M", "bash", "-c", script);
    await job.printed("\n");
    const pid = job.stdout();
    // A slow node can miss the first request of another.
    const dryRun = () => jobs.run("mexec", ["--migrate", "--dry-run", job.id, "n002"]);
    const isAccepted = async () => (await dryRun()).exitCode === 0 || undefined;
    await eventually("n002 accepts the job", 120, isAccepted, async () => (await dryRun()).stderr);
    const tryLock = `flock -n -x 6 6<>${file}`;
    const writer = asUser(
      "n003",
      `touch ${file}.up; until [ -e ${file}.end ]; do ! ${tryLock} || echo got; done`,
    );
    await asUser("n001", `until [ -e ${file}.up ]; do sleep 0.2; ls >/dev/null; done`);
    const { stdout, stderr } = await jobs.run("mexec", ["--migrate", job.id, "n002"]);
    await asUser("n003", `touch ${file}.end`);
    assert.match(stdout, /^moved /, stderr);
    t.diagnostic(stdout);
    assert.equal(await writer, "");
    job.child.stdin.write("\n");
    await job.printed("bash\n");
    assert.equal(job.stdout(), `${pid}${pid}bash\n`);
    assert.equal(await asUser("n003", `${tryLock} || echo held`), "held");
    job.child.stdin.end();
    assert.equal(await job.ended, 0);
    await asUser("n003", `flock -w 60 -x 6 6<>${file}`);
  });

  test("six jobs that start on one node even out by themselves, and mon shows it", async (t) => {
    const program = await compileMigrationJob(jobs.directory);
    expectSuccess(await provision("block", "n002,n003"), ["block"]);
    const workers: MigratableJob[] = [];
    try {
      for (let count = 0; count < 6; count += 1)
        workers.push(await jobs.start("-n", "n001", "--memory", "8M", program, ...size, "0"));
      t.diagnostic(await monShows([6, 0, 0]));
    } finally {
      expectSuccess(await provision("unblock", "n002,n003"), ["unblock"]);
    }
    const startMs = performance.now();
    const isEven = async (): Promise<true | undefined> => {
      const running = (await jobs.all()).filter(({ state }) => state === "running");
      return nodes.every((name) => running.filter(({ node }) => node === name).length === 2) || undefined;
    };
    await eventually("every node runs two jobs", 400, isEven, listing);
    t.diagnostic(`even after ${since(startMs)}: ${workers.flatMap((job) => job.moves()).join(", ")}`);
    t.diagnostic(await monShows([2, 2, 2]));
    for (const job of workers) job.child.kill("SIGUSR1");
    for (const job of workers) assert.equal(await job.ended, 7, job.stderr());
    for (const job of workers) await assertUnmovedOutput(program, size, job.stdout());
  });

  test("a node whose jobs outgrow its memory loses none of them", async (t) => {
    const limitMiB = Number.parseInt(await on("n001", "cat /run/provision/limits"), 10) / 2 ** 20;
    const eachMiB = Math.ceil(0.36 * limitMiB);
    const start = () => jobs.start("-n", "n001", "--memory", "8M", "perl", "-e", growingJob, `${eachMiB}`);
    const growers = [await start(), await start(), await start()];
    const startMs = performance.now();
    const hasEnded = (job: MigratableJob): boolean =>
      job.child.exitCode !== null || job.child.signalCode !== null;
    const hasMoved = async () => growers.some((job) => job.moves().length > 0 || hasEnded(job)) || undefined;
    await eventually("a job leaves", 400, hasMoved, listing);
    t.diagnostic(
      `3 jobs of ${eachMiB} MiB, limit ${Math.round(limitMiB)} MiB: one left after ${since(startMs)}`,
    );
    const haveGrown = async () => growers.every((job) => job.stdout() !== "" || hasEnded(job)) || undefined;
    await eventually("the jobs have their memory", 400, haveGrown, listing);
    t.diagnostic(`grown after ${since(startMs)}\n${await listing()}`);
    const log = await on("n001", "journalctl -o cat -u provision-agent | grep '^job ' | tail -6");
    t.diagnostic(log);
    for (const job of growers) job.child.stdin.end();
    for (const job of growers)
      assert.deepEqual([await job.ended, job.stdout()], [0, `grown\n${eachMiB * 2 ** 20}\n`], job.stderr());
    assert.match(log, /has left because this node was short of memory/);
  });
}
