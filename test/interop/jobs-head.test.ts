import assert from "node:assert/strict";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, it } from "node:test";
import { execa } from "execa";
import type { RecordedJob } from "../../common/job-records.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Two whole agents with one core each. The user is on the head, and n002 takes one remote job. Needs root and a C compiler. */
let cluster: ClusterRack;
const user = { uid: 64_001, gid: 64_001 };

before(async () => {
  cluster = await createClusterRack(2, { jobLimit: 1 });
  cluster.change(1, { role: "head", guests: false });
  const differs = join(cluster.place, "differs");
  writeFileSync(differs, "head", { mode: 0o644 });
  cluster.start(1, "/dev/null");
  cluster.start(2, "/dev/null", `mount --bind /etc/passwd ${differs}`);
  await cluster.knows(1, "1:alive 2:alive");
  await until("n002 runs a job", async () => (await bash("mexec -n n002 true")).exitCode === 0);
});

after(async () => {
  await bash("mkill -9 --mine");
  await cluster.dispose();
});

function bash(script: string) {
  const { env } = cluster.command(1, "mexec");
  return execa("bash", ["--norc", "-c", script], {
    cwd: cluster.shared,
    ...user,
    extendEnv: false,
    reject: false,
    stdin: "ignore",
    timeout: scaled(40_000),
    env: { ...env, PATH: `${cluster.place}:/usr/bin:/bin` },
  });
}

async function nodesOf(ids: string): Promise<string[]> {
  const { stdout, stderr, exitCode } = await bash(`mps --wait --json ${ids.replaceAll("\n", " ")}`);
  assert.equal(exitCode, 0, stderr);
  return (JSON.parse(stdout) as RecordedJob[]).flatMap(({ nodes }) => nodes);
}

it(
  "an idle head sends its jobs and tasks to a node, and runs only those that are tied to it",
  timeLimit(120),
  async () => {
    for (const option of ["", "--best", "--now", "--migratable"])
      assert.match((await bash(`mexec -v ${option} true`)).stderr, /running on n002/, option);
    const { stdout } = await bash("seq -f 'true %g' 4 | mexec --list - --json");
    assert.deepEqual([...new Set(JSON.parse(stdout).tasks.map(({ node }) => node))], ["n002"]);
    assert.match((await bash("mexec -v test -e /tmp/new")).stderr, /running locally: \/tmp\/new/);
    assert.match((await bash("mexec -v -n n001,n002 --why")).stdout, /n001 \(home\)/);
  },
);

it("a job waits for a busy node, unless that cannot run it", timeLimit(120), async () => {
  const gate = "until [ -e freed ]; do sleep 0.05; done";
  const { stdout: ids } = await bash(`mexec -d sh -c '${gate}'; mexec -d true`);
  assert.match((await bash("mexec --why")).stdout, /the job would wait/);
  assert.equal((await bash("mexec --now true")).exitCode, 255);
  for (const option of ["", "--now"])
    assert.equal((await bash(`mexec ${option} cat ${cluster.place}/differs`)).stdout, "head");
  assert.match((await bash(`mexec --why cat ${cluster.place}/differs`)).stdout, /must run on the home node/);
  assert.match((await bash(`mexec --why -n all cat ${cluster.place}/differs`)).stdout, /the job would wait/);
  await bash("touch freed");
  assert.deepEqual(await nodesOf(ids), ["n002", "n002"]);
});

it(
  "a detached job that waits for a node does not go to the head while that is away",
  timeLimit(120),
  async () => {
    const gate = "until [ -e returned ]; do sleep 0.05; done";
    const { stdout: ids } = await bash(
      `mexec -d sh -c '${gate}'; mexec -d true; mexec -d --cores 1 true; mexec -d --migratable true`,
    );
    cluster.change(2, { drained: true });
    await until("the waiting jobs know of the drain", async () => {
      const listed = JSON.parse((await bash("mps --json")).stdout);
      assert.equal(listed.length, 4, "the jobs must still wait");
      return listed.filter(({ waitReason }) => /drained/.test(waitReason)).length === 3;
    });
    assert.match((await bash("mexec -v true")).stderr, /running locally/);
    cluster.change(2, { drained: false });
    await bash("touch returned");
    assert.deepEqual(await nodesOf(ids), ["n002", "n002", "n002", "n002"]);
  },
);

it(
  "jobs wait for an agent that restarts, and --detach is refused if it stays away",
  timeLimit(120),
  async () => {
    writeFileSync(join(cluster.shared, "one-task"), "true\n");
    const files = readdirSync(cluster.shared);
    await cluster.end(1);
    const lines = ["mexec -d true", "mexec -d --list one-task"];
    for (const { stdout, stderr, exitCode } of await Promise.all(lines.map(bash))) {
      assert.deepEqual([stdout, exitCode], ["", 255]);
      assert.match(stderr, /the agent of this machine is not running/);
    }
    assert.deepEqual(readdirSync(cluster.shared), files);
    assert.match((await bash("mexec -v true")).stderr, /running locally: no agent/);

    cluster.start(1, "/dev/null");
    await cluster.knows(1, "1:alive");
    await cluster.end(1);
    await until("the socket is gone", () => !existsSync(join(cluster.place, "agent-1.sock")));
    const waiting = Promise.all(lines.map(bash));
    const attached = Promise.all(["mexec -v true", "mexec -v --list one-task -o attached"].map(bash));
    await until("they wait", () => cluster.processes("mexec\0-v\0").length >= 2);
    cluster.start(1, "/dev/null");
    for (const { stderr } of await attached) assert.match(stderr, /on n002/);
    const ids = (await waiting).map(({ stdout }) => stdout).join(" ");
    assert.deepEqual(await nodesOf(ids), ["n002", "n002"]);
  },
);
