import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import {
  isAlive,
  type Process,
  readProcess,
  signalProcess,
} from "../../../../../agent/cluster/jobs/processes.ts";
import { testJobs, testLedger } from "../../../../support/jobs/submitted-jobs.ts";
import { frame } from "../../../../../agent/cluster/local/frames.ts";
import type { LocalConnection } from "../../../../../agent/cluster/local/native.ts";
import { until } from "../../../../support/general/until.ts";

const uid = process.getuid?.() ?? 0;

function connectionOf(pid: number, user = uid): LocalConnection {
  return {
    caller: { pid, uid: user, gid: user, groups: [] },
    waiting: 0,
    send: () => undefined,
    hangUp: () => undefined,
    onFrame: () => undefined,
    onClose: () => undefined,
  };
}

/** Starts a shell whose script prints a PID when it is ready. Returns the shell and that process. */
async function shell(t: TestContext, script: string): Promise<{ main: Process; other: Process }> {
  const child = spawn("sh", ["-c", script, process.execPath], { detached: true });
  const [line] = await once(child.stdout, "data");
  const [main, other] = [child.pid ?? 0, Number(String(line))].map(readProcess);
  assert.ok(main && other);
  t.after(() => {
    for (const each of [main, other]) signalProcess(each, 9, uid);
    child.stdin.end();
  });
  return { main, other };
}

/** Runs a process as a job at home, and returns its slot. */
async function atHome(jobs, pid: number, user = uid) {
  const place = { usedMiB: 0, isFree: false, end: () => void (place.isFree = true) };
  const job = jobs.create(connectionOf(pid, user), { kind: "attached", command: ["sh"], directory: "/" });
  const placer = jobs.tracking(async () => ({ kind: "home", place, why: () => [] }));
  await placer({ cores: 1, best: false, uid, home: "prefer", ticket: job.ticket }, new AbortController());
  jobs.runAtHome(job, place);
  return place;
}

test("the memory of a job at home includes that of its children", async (t) => {
  const takes = `const taken = Buffer.alloc(64 << 20, 1); console.log(String(process.pid)); process.stdin.on("end", () => taken.length).resume();`;
  const { main } = await shell(t, `"$0" -e '${takes}'; true`);
  const jobs = testJobs();
  const place = await atHome(jobs, main.pid);
  jobs.measure();
  assert.ok(place.usedMiB >= 64 && place.usedMiB < 1024, `${place.usedMiB} MiB`);
  assert.ok((jobs.list()[0]?.memoryBytes ?? 0) >= 64 << 20);
});

test("the slot of a job that has exited is free for the next one, even before its parent has waited for it", async (t) => {
  const { main, other } = await shell(t, "sleep 600 & echo $!; exec sleep 600");
  const jobs = testJobs();
  const place = await atHome(jobs, other.pid);
  process.kill(other.pid, "SIGKILL");
  // The loop blocks the timers, so only the next placement can free the slot.
  while (isAlive(other));
  await atHome(jobs, main.pid);
  assert.equal(place.isFree, true);
});

test("the agent signals all processes of a job at home if its mexec does not", async (t) => {
  const { main, other } = await shell(t, "setsid sleep 600 & echo $!; wait");
  const jobs = testJobs();
  await atHome(jobs, main.pid);
  assert.equal(jobs.signal("n001:1", 15, uid), undefined);
  await until("both have exited", () => !isAlive(main) && !isAlive(other));
  assert.deepEqual(jobs.list(), []);
});

test("no signal reaches another user's job, another user's process or a reused PID", async (t) => {
  const { main } = await shell(t, "echo $$; exec sleep 600");
  const jobs = testJobs();
  await atHome(jobs, main.pid, uid + 1);
  assert.match(jobs.signal("n001:1", 9, uid + 2) ?? "", /belongs to another user/);
  assert.match(jobs.signal("n001:1", 9, uid + 1) ?? "", /now runs as another user/);
  assert.equal(signalProcess({ ...main, start: main.start - 1 }, 9, uid), false);
  assert.ok(isAlive(main));
});

test("only its user can report the end of a job", async (t) => {
  const { main } = await shell(t, "echo $$; exec sleep 600");
  const ledger = testLedger();
  const jobs = testJobs(ledger);
  const place = await atHome(jobs, main.pid);
  const report = { job: "n001:1", outcome: "exited", status: 3, cpuMicroseconds: 2e6, peakKiB: 1 };
  jobs.report(connectionOf(main.pid, uid + 1), report);
  assert.equal(place.isFree, false);
  jobs.report(connectionOf(main.pid), report);
  const { status, cpuSeconds, peakMemoryBytes } = ledger.entries()[0].job;
  assert.deepEqual([place.isFree, status, cpuSeconds, peakMemoryBytes], [true, 3, 2, 1024]);
});

test("a build is listed until it has exited, and only its own process is signalled", async (t) => {
  const { main, other } = await shell(t, "sleep 600 & echo $!; wait");
  const jobs = testJobs();
  jobs.addBuild(connectionOf(main.pid), "mpmake -k all", {});
  assert.deepEqual(jobs.list()[0]?.command, ["mpmake", "-k", "all"]);
  assert.equal(jobs.signal("n001:1", 15, uid), undefined);
  await until("the build has exited", () => !isAlive(main));
  assert.ok(isAlive(other));
  assert.deepEqual(jobs.list(), []);
});

test("a loop of mexec --detach pauses before its waiting jobs have used up the user's connections", () => {
  const jobs = testJobs();
  const placer = jobs.tracking(async (_request, { waits }) => {
    waits?.("waiting", false);
    return await Promise.withResolvers<never>().promise;
  });
  const returnsAtOnce = (user: number): boolean => {
    const sent: number[] = [];
    const connection = { ...connectionOf(process.pid, user), send: (type: number) => void sent.push(type) };
    const job = jobs.create(connection, { kind: "detached", command: ["true"], directory: "/" });
    const { signal } = new AbortController();
    jobs.attach(job, { connection, signal }, false, undefined);
    void placer({ cores: 1, best: false, uid: user, home: "prefer", ticket: job.ticket }, { signal });
    return sent.includes(frame.waiting);
  };
  assert.ok(Array.from({ length: 2000 }, () => returnsAtOnce(uid)).every(Boolean));
  assert.deepEqual([returnsAtOnce(uid), returnsAtOnce(uid + 1)], [false, true]);
});
