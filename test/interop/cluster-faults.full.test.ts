import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** Jobs whose agents are stopped for longer than the keep-alive limits. Needs root, cgroup v2 and a C compiler. */
let cluster: ClusterRack;
const everyone = "1:alive 2:alive 3:alive";

before(async () => {
  cluster = await createClusterRack(3);
  for (const id of [1, 2, 3]) cluster.start(id);
  for (const id of [1, 2, 3]) await cluster.knows(id, everyone);
});

after(async () => {
  await cluster.dispose();
});

describe("a job", timeLimit(180), () => {
  it("goes on when an agent is stopped for longer than an unplugged node is waited for", async () => {
    const job = cluster.run(1, "mexec", [
      "-n",
      "n002",
      "sh",
      "-c",
      "touch before-stop; sleep 1; echo out; echo err >&2; exit 7",
    ]);
    await until("it runs", () => existsSync(join(cluster.shared, "before-stop")));
    signalAgent(2, "SIGSTOP");
    await sleep(9000);
    signalAgent(2, "SIGCONT");
    assert.deepEqual(await job, { stdout: "out", stderr: "err", exitCode: 7 });
    await cluster.knows(1, everyone);
  });

  it("goes on when its home's agent is stopped while more output comes than TCP holds", async () => {
    const script = "touch before-output; until [ -e stopped ]; do sleep 0.1; done; yes | head -c 4000001";
    await cluster.knows(3, everyone);
    // A connection that has carried little, so that its buffers are small.
    const job = cluster.run(3, "mexec", ["-n", "n002", "sh", "-c", script]);
    await until("it runs", () => existsSync(join(cluster.shared, "before-output")));
    signalAgent(3, "SIGSTOP");
    mkdirSync(join(cluster.shared, "stopped"));
    await sleep(20_000);
    signalAgent(3, "SIGCONT");
    const { stdout, stderr, exitCode } = await job;
    assert.deepEqual([stderr, exitCode, stdout.length], ["", 0, 4_000_001]);
    await cluster.knows(1, everyone);
  });
});

function signalAgent(id: number, signal: NodeJS.Signals): void {
  for (const pid of cluster.processes(process.execPath, id)) process.kill(pid, signal);
}
