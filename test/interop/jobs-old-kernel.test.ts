import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { after, it, type TestContext } from "node:test";
import { execa } from "execa";
import { encodeMigratableSpawn, encodeTimeLeft, frame } from "../../agent/cluster/local/frames.ts";
import { Native } from "../../agent/cluster/local/native.ts";
import { root, startJob } from "../support/jobs/mexecd-job.ts";
import { passingAgent } from "../support/migration/passing-agent.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";
import { processBytes } from "../unit/agent/cluster/jobs/process-bytes.ts";

/** mexecd and mpmake with the kernel interfaces and control groups of EL 8 and Debian 11. Needs root, cgroup v2, make and a C compiler. */
const { mexec, place, stop } = await passingAgent();
after(stop);
const oldKernel = join(place, "old-kernel");
await execa("cc", ["-o", oldKernel, join(import.meta.dirname, "../support/old-kernel.c")]);
await execa("ln", ["-s", mexec, join(place, "mexecd")]);
const mounts = await execa("findmnt", ["-n", "-t", "cgroup2", "-o", "TARGET"], { lines: true });

/** Starts mexecd through a shell script. `prefix` must end with a command that runs its arguments, such as `exec`. */
async function mexecdAfter(t: TestContext, prefix: string): Promise<Native> {
  const program = join(place, "wrapper");
  writeFileSync(program, `#!/bin/sh\n${prefix} ${place}/mexecd "$@"\n`, { mode: 0o755 });
  const native = new Native({
    program,
    socket: join(place, "old.sock"),
    onConnection: () => undefined,
    say: console.error,
  });
  t.after(async () => await native.stop());
  await native.ready;
  return native;
}

const shell = async (native: Native, script: string): Promise<string> => {
  const { output, error } = await startJob(native, ["/bin/sh", "-c", script]).ended;
  return error ?? output;
};

it("a job runs in its own control group, without mexecd's files", timeLimit(60), async (t) => {
  const native = await mexecdAfter(t, `exec 9</dev/null; exec ${oldKernel}`);
  assert.match(await shell(native, "cat /proc/self/cgroup"), /^0::.*\/mexec\.\d+\/1$/m);
  assert.equal(await shell(native, "ls /proc/$$/fd"), "0\n1\n2\n");
});

it("kills a job's leftover processes, even in another session", timeLimit(60), async (t) => {
  const native = await mexecdAfter(t, `exec ${oldKernel}`);
  const output = await shell(native, "setsid sleep 100 >/dev/null 2>&1 & echo $!");
  assert.match(output, /^\d+\nmexec: \S+: the command has left a daemon, which was killed\n$/);
  await until("the process is gone", () => !existsSync(`/proc/${Number.parseInt(output)}`));
});

it("a migratable job starts in its own PID namespace", timeLimit(60), async (t) => {
  const native = await mexecdAfter(t, `exec ${oldKernel}`);
  const { promise, resolve } = Promise.withResolvers<string>();
  const spec = processBytes({ directory: "/", command: ["/bin/sh", "-c", "echo $$"] });
  native.create(frame.spawnMigratable, encodeMigratableSpawn(root, spec, 1000), (type, payload) => {
    if (type === frame.stdout || type === frame.error) resolve(payload.toString());
  });
  assert.equal(await promise, "1000\n");
});

it("jobs run on a machine that has mounted only cgroup v1", timeLimit(60), async (t) => {
  const legacy = [
    "umount -a -t cgroup2",
    "mount -t tmpfs none /run",
    "mount -t tmpfs none /sys/fs/cgroup",
    "mkdir /sys/fs/cgroup/systemd",
    "mount -t cgroup -o none,name=systemd none /sys/fs/cgroup/systemd",
  ].join(" && ");
  const native = await mexecdAfter(t, `exec unshare --mount sh -c '${legacy} && exec "$@"' - ${oldKernel}`);
  assert.equal(await shell(native, "findmnt -n -t cgroup2 -o TARGET"), "/run/provision-cgroup\n");
  assert.equal(await shell(native, "(sleep 1.2; echo late) &"), "late\n");
  const saves = `trap "trap : TERM; echo saved; exit" TERM; touch ${place}/saves; while :; do sleep 0.05; done`;
  const { job, ended } = startJob(native, ["/bin/sh", "-c", `setsid -w sh -c '${saves}' 2>/dev/null; true`]);
  await until("the job is ready", () => existsSync(join(place, "saves")));
  job.send(frame.limitTime, encodeTimeLeft(0));
  assert.equal((await ended).output, "saved\n");
});

it(
  "creates child cgroups in the agent's unit even if systemd has not marked it as delegated",
  timeLimit(60),
  async (t) => {
    const slice = join(mounts.stdout[0] ?? "", basename(place));
    const unit = join(slice, "provision-agent.service");
    mkdirSync(unit, { recursive: true });
    const native = await mexecdAfter(t, `echo $$ >${unit}/cgroup.procs; exec`);
    t.after(async () => {
      // mexecd closes its socket before it has left its group.
      await until("the unit is empty", () =>
        readFileSync(join(unit, "cgroup.events"), "utf8").includes("populated 0"),
      );
      for (const path of [join(unit, "agent"), unit, slice]) if (existsSync(path)) rmdirSync(path);
    });
    assert.equal(readFileSync(join(unit, "cgroup.procs"), "utf8"), "");
    assert.match(await shell(native, "cat /proc/self/cgroup"), /provision-agent\.service\/mexec\.\d+\/1$/m);
  },
);

it("mpmake runs no more local recipes at once than it has CPUs", timeLimit(60), async () => {
  writeFileSync(join(place, "Makefile"), "all: a b c\na b c:\n\t@./alone\n");
  writeFileSync(join(place, "alone"), "#!/bin/sh\nmkdir lock && sleep 0.2 && rmdir lock\n", { mode: 0o755 });
  const { stderr } = await execa(oldKernel, ["taskset", "-c", "0", join(place, "native/bin/mpmake")], {
    cwd: place,
    env: { MPMAKE_SLOTS: "4", MPMAKE_HOME: "*", MPMAKE_SUMMARY: "1" },
  });
  assert.match(stderr, /3 recipes here/);
});
