/** Moves jobs that have locks, local input or a JVM, with the real CRIU. Each agent has its own /tmp, /srv and /usr/games. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, afterEach, before, describe, it } from "node:test";
import { execa } from "execa";
import { criuCommand } from "../support/images/criu-image.ts";
import { killMigratables, type MigratableJob } from "../support/migration/migration-job.ts";
import { createMigrationRack, type MigrationRack } from "../support/migration/migration-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";

let rack: MigrationRack;
let criu: string;

/** The rack's own directory, which holds the agent's last argument, stays visible in the new /tmp. */
const mounts = `for file; do :; done; rack=$(dirname "$file"); mount --bind "$rack" /srv
  mount -t tmpfs agent-files /tmp; mkdir -p "$rack"; mount --move /srv "$rack"; mount -t tmpfs -o mode=755 agent-files /srv
  mount -t tmpfs agent-files /usr/games`;

before(async () => {
  criu = `exec ${await criuCommand()} "$@"`;
  rack = await createMigrationRack({ uid: 0, gid: 0 }, mounts);
  rack.installCriu(criu);
}, timeLimit(900));

afterEach(() => {
  killMigratables();
  rack.installCriu(criu);
});
after(() => rack.cluster.dispose());

const on = (node: string, script: string) =>
  // mexec runs a command for its own node itself, outside the agent's mounts.
  rack.cluster.run(node === "n001" ? 2 : 1, "mexec", ["-n", node, "sh", "-c", script]);

async function start(...command: string[]): Promise<MigratableJob> {
  const job = await rack.start("-n", "n002", ...command);
  await job.printed("up\n");
  return job;
}

/** Runs `first`, and `last` when the job's input ends. The script is a file, so that mexec does not see the paths in it. */
function startPython(first: string, last = ""): Promise<MigratableJob> {
  const imports = "import ctypes, fcntl, mmap, os, socket, sqlite3, sys, tempfile";
  const script = [imports, first, 'print("up", flush=True); sys.stdin.read()', last];
  writeFileSync(`${rack.cluster.shared}/job.py`, script.join("\n"));
  return start("/usr/bin/python3", "-B", "job.py");
}

async function finish(job: MigratableJob, output = ""): Promise<void> {
  job.child.stdin.end();
  assert.deepEqual([await job.ended, job.stdout()], [0, `up\n${output}`], job.stderr());
}

async function move(job: MigratableJob, node: string): Promise<void> {
  const { exitCode, stderr } = await rack.migrate(job.id, node);
  assert.equal(exitCode, 0, stderr);
}

const dryRun = async (job: MigratableJob, node = "n003") =>
  (await rack.migrate("--dry-run", job.id, node)).stderr;

async function assertStays(job: MigratableJob, reason: RegExp): Promise<void> {
  assert.match((await rack.record(job.id))?.cannotMove ?? "", reason);
  assert.match(await dryRun(job), reason);
}

/** Runs a command on an agent's node before that step of CRIU. */
const beforeStep = (agent: number, step: string, script: string) =>
  rack.installCriu(`[ $1 != ${step} ] || (cd ${rack.cluster.shared}; ${script}); ${criu}`, [agent]);

describe("a job with local input", timeLimit(300), () => {
  it("stays if its command names a local directory", async () => {
    await on("n002", "mkdir /srv/run; echo 1 >/srv/run/a");
    await on("n003", "mkdir /srv/run");
    const job = await start("sh", "-c", "echo up; cat; cat $0/a", "/srv/run");
    await assertStays(job, /\/srv\/run is not shared with other nodes/);
    await finish(job, "1\n");
  });

  it("stays on the home node if it had to start there", async () => {
    const job = await rack.start("sh", "-c", "echo up; cat", "/srv");
    await job.printed("up\n");
    await assertStays(job, /\/srv is not shared with other nodes/);
    await finish(job);
  });

  it("moves only to nodes that have the file that its command names, also the second time", async () => {
    for (const node of ["n002", "n003"]) await on(node, "echo same >/srv/named");
    const job = await start("sh", "-c", "echo up; cat; cat $0", "/srv/named");
    await move(job, "n003");
    assert.match(await dryRun(job, "n001"), /\/srv\/named is not the same on n001/);
    await finish(job, "same\n");
  });

  it("never gets another file of the same name, size and time in place of an open one", async () => {
    for (const [node, text] of Object.entries({ n001: "one", n002: "one", n003: "two" }))
      await on(node, `echo ${text} >/srv/open; touch -d @1 /srv/open`);
    const job = await startPython('file = open("/srv/open")', "print(file.read(), end='')");
    assert.match(await dryRun(job), /it has \/srv\/open open, which is not the same on n003/);
    await move(job, "n001");
    await finish(job, "one\n");
  });

  it("compares the modification time of an installed file that has no digest", async () => {
    for (const [node, seconds] of Object.entries({ n001: 1, n002: 1, n003: 2 }))
      await on(node, `truncate -s 200M /usr/games/large; touch -d @${seconds} /usr/games/large`);
    const job = await startPython('file = open("/usr/games/large")');
    assert.match((await rack.migrate(job.id, "n003")).stderr, /large is not the file that the job had open/);
    await move(job, "n001");
    await finish(job);
  });

  it("stays if it opens a file that differs during the move", async () => {
    for (const node of ["n002", "n003"]) await on(node, `echo ${node} >/srv/late`);
    beforeStep(3, "page-server", "touch go; until [ -e opened ]; do sleep 0.02; done");
    const script =
      "echo up; until [ -e go ]; do sleep 0.1; done; exec 5<$(cat late.path); : >opened; cat - /dev/fd/5";
    writeFileSync(`${rack.cluster.shared}/late.sh`, script);
    // mexec would find the path in the script itself.
    writeFileSync(`${rack.cluster.shared}/late.path`, "/srv/late");
    const job = await start("sh", "late.sh");
    assert.match((await rack.migrate(job.id, "n003")).stderr, /\/srv\/late open, which is not the same/);
    await finish(job, "n002\n");
  });
});

describe("a job stays, and mps and --dry-run give the reason, if it", timeLimit(300), () => {
  const database = 'd = tempfile.TemporaryDirectory(); db = sqlite3.connect(d.name + "/db")';
  const write = 'db.execute("create table t(v)"); db.commit()';
  const mapped = 'f = open("mapped", "w+b"); f.truncate(9); m = mmap.mmap(f.fileno(), 9)';
  // This is landlock_create_ruleset, which forbids executing files, and landlock_restrict_self.
  const landlock = `c = ctypes.CDLL(None); c.prctl(38, 1, 0, 0, 0)
rules = c.syscall(444, ctypes.byref(ctypes.c_uint64(1)), 8, 0); c.syscall(446, rules, 0); os.close(rules)`;
  for (const [name, first, reason, last] of [
    ["has a temporary database", `${database}; ${write}`, /temporary database/, 'db.execute("drop table t")'],
    ["has a database that is still empty", database, /both reading and writing/, write],
    [
      "lists a temporary directory",
      "d = tempfile.TemporaryDirectory(); s = os.scandir(d.name)",
      /local directory/,
    ],
    [
      "has another local directory open",
      'd = os.open("/usr/share", os.O_RDONLY)',
      /local directory \/usr\/share/,
    ],
    [
      "has a write lock on a shared file",
      'f = open("out", "w"); fcntl.lockf(f, fcntl.LOCK_EX)',
      /lock on .*out$/,
    ],
    ["has a POSIX lock on a mapped file", `${mapped}; fcntl.lockf(f, fcntl.LOCK_SH)`, /mapped into memory/],
    [
      "holds a lock through a mapping",
      `${mapped}; fcntl.flock(f, fcntl.LOCK_SH); os.closerange(3, 9)`,
      /mapped into memory/,
      "os._exit(0)",
    ],
    ["is in a Landlock sandbox", landlock, /python3 has given up privileges, as for a Landlock sandbox/],
    [
      "is connected to a Unix socket outside",
      's = socket.socket(socket.AF_UNIX); s.connect("../agent-2.sock")',
      /Unix socket to a process outside the job/,
    ],
  ] as const)
    it(name, async () => {
      const job = await startPython(first, last);
      await assertStays(job, reason);
      await finish(job);
    });
});

describe("a job with a lock", timeLimit(300), () => {
  const tryLock = (call: string, path: string) =>
    `/usr/bin/python3 -c 'import fcntl; fcntl.${call}(open("${path}", "r+"), fcntl.LOCK_EX | fcntl.LOCK_NB)' 2>/dev/null`;

  for (const call of ["flock", "lockf"]) {
    it(`holds a read lock from ${call} before, during and after a failed and a successful move`, async () => {
      const input = `${rack.cluster.shared}/${call}`;
      writeFileSync(input, "data");
      const isFree = async () => !(await execa("sh", ["-c", tryLock(call, input)], { reject: false })).failed;
      const job = await startPython(
        `f = open("${call}"); fcntl.${call}(f, fcntl.LOCK_SH); pair = socket.socketpair()`,
      );
      beforeStep(3, "restore", `${tryLock(call, input)} || rm $4/inventory.img`);
      assert.match((await rack.migrate(job.id, "n003")).stderr, /criu restore failed/);
      rack.installCriu(criu);
      for (const node of ["n003", "n002"]) {
        assert.equal(await isFree(), false);
        await move(job, node);
      }
      assert.equal(await isFree(), false);
      await finish(job);
      assert.equal(await isFree(), true);
    });

    it(`keeps a write lock from ${call} on its own temporary file`, async () => {
      const job = await startPython(
        `f = tempfile.NamedTemporaryFile(); fcntl.${call}(f, fcntl.LOCK_EX)`,
        'print("WRITE" in open(f"/proc/self/fdinfo/{f.fileno()}").read())',
      );
      for (const node of ["n003", "n002"]) await move(job, node);
      await finish(job, "True\n");
    });
  }

  it("stays if another process starts to wait for the lock on its temporary file during the move", async () => {
    const job = await startPython(
      'os.umask(0o077); f = open("/tmp/awaited", "w"); fcntl.flock(f, fcntl.LOCK_EX)',
    );
    const waits = 'grep -q -- "-> FLOCK .*:$(stat -c %i /tmp/awaited) " /proc/locks';
    beforeStep(2, "dump", `flock /tmp/awaited true <&- 3>&- 4>&- & until ${waits}; do sleep 0.02; done`);
    assert.match((await rack.migrate(job.id, "n003")).stderr, /waits for its lock on \/tmp\/awaited/);
    await finish(job);
  });
});

describe("a JVM with default options", timeLimit(300), () => {
  it("moves twice, also when other JVMs start beside it, and leaves no file behind", async () => {
    const source = `public class Job { public static void main(String[] arguments) throws Exception {
      System.out.println("up"); System.in.read(); System.out.println(6 * 7); } }`;
    writeFileSync(`${rack.cluster.shared}/Job.java`, source);
    const job = await start("java", "Job.java");
    for (const [from, to] of [
      ["n002", "n003"],
      ["n003", "n002"],
    ] as const) {
      assert.equal((await on(from, "java -version")).exitCode, 0);
      await move(job, to);
      assert.equal((await on(from, "ls /tmp/hsperfdata_root")).stdout, "");
    }
    await finish(job, "42\n");
  });
});
