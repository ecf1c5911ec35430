import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, it } from "node:test";
import { execa } from "execa";
import { frame } from "../../agent/local/frames.ts";
import { Native } from "../../agent/local/native.ts";
import { passingAgent } from "../support/passing-agent.ts";
import { processBytes } from "../unit/agent/jobs/process-bytes.ts";
import { root, startJob } from "../support/mexecd-job.ts";

/** mexecd, asked by its agent for what nobody asks for in good faith, or at the worst moment. Needs root, cgroup v2 and a C compiler. */
const nobody = 65_534;
const { mexec, native, place, socket, stop } = await passingAgent();
after(stop);

it("a signal that comes with the command ends it", { timeout: 60_000 }, async () => {
  for (let round = 0; round < 20; round += 1) {
    const { job, ended } = startJob(native, ["/bin/sleep", "1000"]);
    job.send(frame.signal, Uint8Array.of(15));
    assert.deepEqual((await ended).exit?.ended, { by: "signal", signal: 15 });
  }
});

it("nobody is no user, and no group: what the kernel takes for `as it is` would be root", async () => {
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

it("its end is reported with the signal and the number of jobs lost", async () => {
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
    process.kill(Number(readFileSync(join(place, "pid"), "utf8")), "SIGTERM");
    assert.deepEqual(await agent.ended, { reason: "mexecd exited (SIGTERM)", lostJobs });
  }
});

it("a job has a keyring of its own, and the keys of its user", { timeout: 60_000 }, async (test) => {
  // As systemd starts the agent: with a keyring that all it starts would have.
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
  const run = async (uid: number, script: string): Promise<string> =>
    (await startJob(agent, ["/bin/sh", "-c", script], { ...root, uid, gid: uid }).ended).output;
  await run(nobody, "keyctl add user of-job secret @s; keyctl add user of-user known @u");
  const look = `for name in of-job of-user; do key=$(keyctl search @s user $name 2> /dev/null) && keyctl print $key; done`;
  assert.equal(await run(nobody, look), "known\n");
  assert.equal(await run(nobody - 1, look), "");
  await run(nobody, "keyctl clear @u");
});

it("a job is killed that gets more input than was granted, before mexecd has no memory left", async () => {
  const { job, ended } = startJob(native, ["/bin/sleep", "1000"]);
  for (let count = 0; count < 40; count += 1) job.send(frame.stdin, Buffer.alloc(65_536));
  job.send(frame.signal, Uint8Array.of(15));
  assert.deepEqual((await ended).exit?.ended, { by: "signal", signal: 9 });
});

it("a program that grants output which it never had is hung up on", { timeout: 60_000 }, async () => {
  // Else a job that writes for ever would fill mexecd with what nobody reads.
  const client = connect(socket).resume();
  client.write(Uint8Array.of(5, 0, 0, 0, frame.grant, 1, 0, 0, 16, 0));
  await once(client, "close");
});

/** Connects as often as it is told and waits for an answer to the last; says how many connections are open then. */
const connecting = `
  my @all;
  for (1 .. $ARGV[1]) {
    my $one;
    socket($one, AF_UNIX, SOCK_STREAM, 0) && connect($one, pack_sockaddr_un($ARGV[0])) or die $!;
    push @all, $one;
  }
  sysread $all[-1], my $answer, 1000;
  print scalar grep { !defined recv $_, my $byte, 1, MSG_PEEK | MSG_DONTWAIT } @all;`;

it("one user has 4,096 connections, and no more", { timeout: 60_000 }, async () => {
  const words = ["-c", 'ulimit -n 8192; exec perl -MSocket -e "$@"', "sh", connecting, socket, "4100"];
  const { stdout } = await execa("sh", words, { uid: nobody, gid: nobody });
  assert.equal(stdout, "4096");
});

/** Begins 40 processes of 8 MiB, ends none of them, and waits for an answer to the last. */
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

it("one user does not fill mexecd with what is never whole", { timeout: 60_000 }, async () => {
  await execa("perl", ["-MSocket", "-e", beginning, socket], { uid: nobody, gid: nobody });
});

it("the largest process of the user with the most groups does not end mexecd", async () => {
  const empty = processBytes({ directory: "/", command: ["true"], environment: [""] }).length;
  const environment = ["x".repeat((8 << 20) - empty)];
  const owner = { ...root, groups: Array.from({ length: 65_536 }, () => 1000) };
  const { exit } = await startJob(native, ["true"], owner, false, environment).ended;
  assert.deepEqual(exit?.ended, { by: "status", status: 126 });
});

it(
  "who comes when mexecd has no descriptor left is told so, and does not keep it awake",
  { timeout: 60_000 },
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
