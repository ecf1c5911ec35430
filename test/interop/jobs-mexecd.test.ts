import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { frame } from "../../agent/cluster/local/frames.ts";
import { Native } from "../../agent/cluster/local/native.ts";
import { LocalServer } from "../../agent/cluster/local/server.ts";
import { passingAgent } from "../support/migration/passing-agent.ts";
import { processBytes } from "../unit/agent/cluster/jobs/process-bytes.ts";
import { root, startJob } from "../support/jobs/mexecd-job.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** Tests mexecd with invalid, excessive and badly timed requests. Needs root, cgroup v2 and a C compiler. */
const nobody = 65_534;
const { mexec, native, place, socket, stop } = await passingAgent();
after(stop);

it("a signal sent immediately after the spawn request kills the job", timeLimit(60), async () => {
  for (let round = 0; round < 20; round += 1) {
    const { job, ended } = startJob(native, ["/bin/sleep", "1000"]);
    job.send(frame.signal, Uint8Array.of(15));
    assert.deepEqual((await ended).exit?.ended, { by: "signal", signal: 15 });
  }
});

it("rejects UID or GID -1, which would leave the job running as root", async () => {
  const none = 0xffff_ffff;
  for (const owner of [
    { ...root, uid: none, gid: nobody },
    { ...root, uid: nobody, gid: none },
  ])
    assert.deepEqual(await startJob(native, ["/usr/bin/id"], owner).ended, {
      output: "",
      error: "cannot start the job: Invalid argument",
    });
});

it("mexecd's exit is reported with the signal and the number of lost jobs", async () => {
  const program = join(place, "with-pid");
  writeFileSync(program, `#!/bin/bash\necho $$ >${place}/pid\nexec -a mexecd ${mexec} "$@"\n`, {
    mode: 0o755,
  });
  for (const lostJobs of [0, 2]) {
    const agent = new Native({
      program,
      socket: join(place, "ending.sock"),
      onConnection: () => undefined,
      say: console.error,
    });
    await agent.ready;
    await startJob(agent, ["/bin/true"]).ended;
    for (let count = 0; count < lostJobs; count += 1) startJob(agent, ["/bin/sleep", "10"]);
    process.kill(Number(readFileSync(join(place, "pid"), "utf8")), "SIGKILL");
    assert.deepEqual(await agent.ended, { reason: "mexecd exited (SIGKILL)", lostJobs });
  }
});

it("a stray signal to mexecd ends no job", timeLimit(60), async () => {
  const { job, ended } = startJob(native, ["/bin/cat"]);
  const { stdout: mexecd } = await execa("pgrep", ["-P", String(process.pid), "-f", "^mexecd"]);
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGTSTP"])
    process.kill(Number(mexecd), signal);
  job.send(frame.stdin, Buffer.from("alive"));
  job.send(frame.stdinEnd, Buffer.alloc(0));
  assert.equal((await ended).output, "alive");
  assert.doesNotMatch(readFileSync(`/proc/${mexecd}/comm`, "utf8"), /mexec/);
});

it("answers the request for a refresh with the status 0 and nothing else", async (test) => {
  const path = join(place, "refresh.sock");
  const server = new LocalServer({
    program: mexec,
    socket: path,
    say: console.error,
    sleep: () => sleep(10),
  });
  const stopping = new AbortController();
  const running = server.run(stopping.signal);
  test.after(async () => {
    stopping.abort();
    await running;
  });
  while (server.native === undefined) await sleep(10);
  const request = Buffer.from('{"kind":"refresh"}');
  const client = connect(path);
  client.write(Buffer.concat([Buffer.of(request.length, 0, 0, 0, frame.request), request]));
  assert.deepEqual(Buffer.concat(await client.toArray()), Buffer.of(1, 0, 0, 0, frame.done, 0));
});

it("a job has its own session keyring and can read its user's keys", timeLimit(60), async (test) => {
  // Starts mexecd as systemd starts the agent: with a session keyring that child processes would inherit.
  const program = join(place, "with-keyring");
  symlinkSync(mexec, join(place, "mexecd"));
  writeFileSync(program, `#!/bin/sh\nexec keyctl session - ${place}/mexecd "$@"\n`, { mode: 0o755 });
  const agent = new Native({
    program,
    socket: join(place, "keys.sock"),
    onConnection: () => undefined,
    say: console.error,
  });
  test.after(async () => await agent.stop());
  await agent.ready;
  const run = async (uid: number, script: string): Promise<string> =>
    (await startJob(agent, ["/bin/sh", "-c", script], { ...root, uid, gid: uid }).ended).output;
  await run(nobody, "keyctl add user of-job secret @s; keyctl add user of-user known @u");
  const look = `for name in of-job of-user; do key=$(keyctl search @s user $name 2> /dev/null) && keyctl print $key; done`;
  assert.equal(await run(nobody, look), "known\n");
  assert.equal(await run(nobody - 1, look), "");
  await run(nobody, "keyctl clear @u");
});

it("kills a job that is sent more input than was granted", async () => {
  const { job, ended } = startJob(native, ["/bin/sleep", "1000"]);
  for (let count = 0; count < 40; count += 1) job.send(frame.stdin, Buffer.alloc(65_536));
  job.send(frame.signal, Uint8Array.of(15));
  assert.deepEqual((await ended).exit?.ended, { by: "signal", signal: 9 });
});

it("disconnects a client that grants more output than it has received", timeLimit(60), async () => {
  // Otherwise a job that writes forever would fill mexecd's memory with unread output.
  const client = connect(socket).resume();
  client.write(Uint8Array.of(5, 0, 0, 0, frame.grant, 1, 0, 0, 16, 0));
  await once(client, "close");
});

/** Opens the given number of connections, waits for a response on the last one, and prints how many are still open. */
const connecting = `
  my @all;
  for (1 .. $ARGV[1]) {
    my $one;
    socket($one, AF_UNIX, SOCK_STREAM, 0) && connect($one, pack_sockaddr_un($ARGV[0])) or die $!;
    push @all, $one;
  }
  sysread $all[-1], my $answer, 1000;
  print scalar grep { !defined recv $_, my $byte, 1, MSG_PEEK | MSG_DONTWAIT } @all;`;

it("limits each user to 4,096 connections", timeLimit(60), async () => {
  const words = ["-c", 'ulimit -n 8192; exec perl -MSocket -e "$@"', "sh", connecting, socket, "4100"];
  const { stdout } = await execa("sh", words, { uid: nobody, gid: nobody });
  assert.equal(stdout, "4096");
});

/** Sends 40 incomplete PROCESS frames of 8 MiB on separate connections, and waits for a response on the last one. */
const beginning = `
  $SIG{PIPE} = "IGNORE";
  my @all;
  for (1 .. 40) {
    my $one;
    socket($one, AF_UNIX, SOCK_STREAM, 0) && connect($one, pack_sockaddr_un($ARGV[0])) or die $!;
    push @all, $one;
    syswrite $one, pack("VC", 8 << 20, 2) . "x" x (7 << 20);
  }
  sysread $all[-1], my $answer, 1000;`;

it("limits the memory that one user's incomplete frames can use", timeLimit(60), async () => {
  await execa("perl", ["-MSocket", "-e", beginning, socket], { uid: nobody, gid: nobody });
});

it("accepts the largest process description together with the maximum number of groups", async () => {
  const empty = processBytes({ directory: "/", command: ["true"], environment: [""] }).length;
  const environment = ["x".repeat((8 << 20) - empty)];
  const owner = { ...root, groups: Array.from({ length: 65_536 }, () => 1000) };
  const { exit } = await startJob(native, ["true"], owner, false, environment).ended;
  assert.deepEqual(exit?.ended, { by: "status", status: 126 });
});

it(
  "rejects new connections when no descriptor is left, instead of leaving them pending",
  timeLimit(60),
  async () => {
    const { stdout: mexecd } = await execa("pgrep", ["-P", String(process.pid), "-f", "^mexecd"]);
    const prlimit = async (...words: string[]) =>
      (await execa("prlimit", ["--pid", mexecd, ...words])).stdout;
    const before = await prlimit("--nofile", "--output=SOFT", "--noheadings");
    await prlimit("--nofile=100:");
    const { stdout } = await execa("perl", ["-MSocket", "-e", connecting, socket, "200"]);
    await prlimit(`--nofile=${before.trim()}:`);
    assert.ok(Number(stdout) > 0 && Number(stdout) < 100, stdout);
  },
);
