/** Moves jobs that have local files, with the real CRIU. Each agent has its own /var/tmp, /dev/shm and /srv; /tmp holds the rack itself. */
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { criuCommand } from "../support/images/criu-image.ts";
import { killMigratables, type MigratableJob } from "../support/migration/migration-job.ts";
import { createMigrationRack, type MigrationRack } from "../support/migration/migration-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

let rack: MigrationRack;
let criu: string;

before(async () => {
  criu = `exec ${await criuCommand()} "$@"`;
  const mounts = "for each in /var/tmp /dev/shm /srv; do mount -t tmpfs -o size=32M agent-files $each; done";
  rack = await createMigrationRack({ uid: 0, gid: 0 }, mounts);
  rack.installCriu(criu);
}, timeLimit(900));

afterEach(async () => {
  killMigratables();
  rack.installCriu(criu);
  // Only the test's own mounts are emptied. A job on n001, the home node, would see the directories of the machine.
  const empty =
    'for each in $(findmnt -rno TARGET --source agent-files); do find "$each" -mindepth 1 -delete; done';
  for (const node of ["n002", "n003"]) await on(node, `${empty}; rm -rf go made`);
});
after(() => rack.cluster.dispose());

const on = async (node: string, script: string) =>
  (await rack.cluster.run(1, "mexec", ["-n", node, "sh", "-c", script])).stdout;
const filesOn = (node: string) => on(node, "find /var/tmp /dev/shm -mindepth 1");

/** Runs `first` on n002, and `last` when the job's input ends. */
async function start(first: string, last: string): Promise<MigratableJob> {
  const job = await rack.start(
    "-n",
    "n002",
    "bash",
    "-ec",
    `export TMPDIR=/var/tmp\n${first}\necho up; cat\n${last}`,
  );
  await job.printed("up\n");
  return job;
}

async function finish(job: MigratableJob, output: string): Promise<void> {
  job.child.stdin.end();
  assert.deepEqual([await job.ended, job.stdout(), job.stderr()], [0, `up\n${output}`, ""]);
}

async function move(job: MigratableJob, node: string): Promise<void> {
  const { exitCode, stderr } = await rack.migrate(job.id, node);
  assert.equal(exitCode, 0, stderr);
}

const refusal = async (job: MigratableJob) => (await rack.migrate(job.id, "n003")).stderr;

/** Runs a command on an agent's node before that step of CRIU. */
const beforeStep = (agent: number, step: string, script: string) =>
  rack.installCriu(`[ $1 != ${step} ] || (cd ${rack.cluster.shared}; ${script}); ${criu}`, [agent]);

/** Starts a job that runs `script` after the target has accepted it. */
function startWithLateStep(script: string, last: string): Promise<MigratableJob> {
  beforeStep(3, "page-server", "touch go; until [ -e made ]; do sleep 0.02; done");
  return start(`(until [ -e go ]; do sleep 0.1; done; ${script}; : >made) &`, last);
}

describe("the temporary files of a job", timeLimit(600), () => {
  it("follow it over several moves, closed or open, and leave nothing behind", async () => {
    const job = await start(
      `log=$(mktemp); echo zero >$log; sed -i s/zero/one/ $log
      open=$(mktemp -p /dev/shm 'a \\n*XXXX'); exec 5>"$open"; echo three >&5
      cd $(mktemp -d); mkdir -p a/empty; head -c 9M /dev/urandom >a/data; mv a b; ln b/data hard; ln -s /etc/passwd soft
      echo x >$'odd \\n\\xff'; truncate -s 100M sparse; chmod 500 b
      list() { find . -printf '%p %y %m %n %T@ %l\\n' -type f -exec cksum {} + | sort; }; before=$(list)`,
      `echo two >>$log; echo four >&5; cat $log "$open"; [ "$before" = "$(list)" ]`,
    );
    for (const node of ["n003", "n002", "n001"]) await move(job, node);
    await finish(job, "one\ntwo\nthree\nfour\n");
    assert.deepEqual([await filesOn("n002"), await filesOn("n003")], ["", ""]);
  });

  it("stay complete while it keeps creating, renaming and deleting them", async () => {
    const job = await start(
      `d=$(mktemp -d); echo 0 >$d/count
      (n=0; until [ -e $d/stop ]; do t=$(mktemp); [ $(<$d/count) = $n ]; echo $((++n)) >$t; mv $t $d/count; done) &`,
      "touch $d/stop; wait $!",
    );
    for (const node of ["n003", "n001", "n002", "n003", "n002"])
      // A move is refused while mv has a file in /proc open.
      await until("it moves", async () => (await rack.migrate(job.id, node)).exitCode === 0);
    await finish(job, "");
  });

  it("can be mapped into its memory", async () => {
    const script = `import mmap, sys, tempfile
with tempfile.NamedTemporaryFile(dir="/var/tmp") as file:
    file.truncate(6)
    memory = mmap.mmap(file.fileno(), 6)
    memory[:3] = b"one"
    print("up", flush=True)
    sys.stdin.read()
    memory[3:] = b"two"
    print(open(file.name).read())`;
    const job = await rack.start("-n", "n002", "/usr/bin/python3", "-Bc", script);
    await job.printed("up\n");
    for (const node of ["n003", "n002"]) await move(job, node);
    await finish(job, "onetwo\n");
  });

  it("include those that it creates during the move", async () => {
    const job = await startWithLateStep("echo late >$(mktemp)", "cat /var/tmp/tmp.*");
    await move(job, "n003");
    await finish(job, "late\n");
  });

  it("do not include another local file that it writes during the move, so it stays", async () => {
    // mexec must not see the path, or the job would stay from its start.
    const job = await startWithLateStep("echo late >$(echo _srv_out | tr _ '\\57')", "");
    assert.match(await refusal(job), /it has written \/srv\/out, which is not shared/);
    await finish(job, "");
    assert.equal(await on("n002", "cat /srv/out"), "late");
  });

  it("survive a target that is full, fills up, loses one of them or fails to restore", async () => {
    const job = await start("d=$(mktemp -d); head -c 8M /dev/zero >$d/data", "wc -c <$d/data");
    const fill = "fallocate -l 30M /var/tmp/full";
    await on("n003", fill);
    assert.match(await refusal(job), /n003: its \/var\/tmp has no space for the job's 8 MiB/);
    for (const [step, script, reason] of [
      ["page-server", fill, /n003: cannot copy the job's temporary files: tar: .*data/],
      ["restore", "rm /var/tmp/tmp.*/data", /temporary files is incomplete/],
      ["restore", "rm $4/inventory.img", /criu restore failed/],
    ] as const) {
      await on("n003", "rm -f /var/tmp/full");
      beforeStep(3, step, script);
      assert.match(await refusal(job), reason);
      await until("the copy is removed", async () => !(await filesOn("n003")).includes("tmp."));
    }
    rack.installCriu(criu);
    await move(job, "n003");
    await finish(job, "8388608\n");
  });

  it("never replace a file on the target", async () => {
    const job = await start("umask 077; echo mine >/var/tmp/name", "cat /var/tmp/name");
    await on("n003", "echo theirs >/var/tmp/name");
    assert.match(await refusal(job), /\/var\/tmp\/name already exists/);
    await finish(job, "mine\n");
    assert.equal(await on("n003", "cat /var/tmp/name"), "theirs");
  });

  it("keep what another process writes after they have been copied", async () => {
    const job = await start("log=$(mktemp); echo one >$log", "cat $log");
    const { file, env } = rack.cluster.command(1, "mexec");
    const mexec = `env -i PROVISION_AGENT_SOCKET=${env["PROVISION_AGENT_SOCKET"]} ${file}`;
    beforeStep(3, "restore", `echo two | ${mexec} -n n002 sh -c 'tee -a /var/tmp/tmp.*'`);
    assert.match(await refusal(job), /has been used by a process outside the job/);
    await finish(job, "one\ntwo\n");
  });
});

async function startPool(method: string): Promise<MigratableJob> {
  const script = `import multiprocessing, sys
with multiprocessing.get_context("${method}").Pool(2) as pool:
    first = sum(pool.map(abs, range(100)))
    print("up", flush=True)
    sys.stdin.read()
    print(first, sum(pool.map(abs, range(1000))))`;
  const job = await rack.start("-n", "n002", "/usr/bin/python3", "-Bc", script);
  await job.printed("up\n");
  return job;
}

describe("Python's multiprocessing.Pool", timeLimit(300), () => {
  it("moves with forked workers, also after a restore has been killed", async () => {
    const job = await startPool("fork");
    beforeStep(3, "restore", `sed -i '$s/.*/kill -9 $PPID/; /INIT_PID/d' $4/../gate`);
    assert.match(await refusal(job), /killed by a signal/);
    assert.equal(await filesOn("n003"), "");
    rack.installCriu(criu);
    for (const node of ["n003", "n002"]) await move(job, node);
    await finish(job, "4950 499500\n");
  });

  it("is refused with spawned workers, before CRIU runs", async () => {
    const job = await startPool("spawn");
    rack.installCriu("exit 1");
    assert.match(await refusal(job), /it uses a named semaphore$/);
    await finish(job, "4950 499500\n");
  });
});
