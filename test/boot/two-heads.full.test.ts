import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { controlMachine } from "../../server/lab/control.ts";
import { machinePaths, memberPaths } from "../../server/lab/paths.ts";
import type { HeadsResponse } from "../../server/model/responses/heads.ts";
import type { NodesResponse } from "../../server/model/responses/nodes.ts";
import { lastLines } from "../../server/os/processes.ts";
import {
  bootLab,
  eventually,
  expectSuccess,
  imageStore,
  machineBefore,
  tracesOf,
} from "../support/boot-lab.ts";
import { cachedCompilerEnv } from "../support/cached-compiler.ts";
import { readFromHead } from "../support/head-socket.ts";
import { startUncachedReads, type UncachedReads } from "../support/uncached-reads.ts";

// Each head compiles mexec.
Object.assign(process.env, cachedCompilerEnv);

const cluster = bootLab(`heads-${process.pid}`);
const { lab, on, provision, json, paths, waitForPhase } = cluster;
const machine = machineBefore();
let reads: UncachedReads;

const logs = async (): Promise<string> =>
  (["pc1", "pc2"] as const)
    .map((name) => `${name}:\n${lastLines(memberPaths(paths, name).log, 30)}`)
    .join("\n");

/** Waits until the head is active and all its components have started. */
async function waitUntilActive(name: "pc1" | "pc2"): Promise<void> {
  const isActive = async (): Promise<true | undefined> => {
    const heads = await readFromHead<HeadsResponse>(memberPaths(paths, name).socket, "/api/v1/heads").catch(
      () => undefined,
    );
    return heads?.members.some((member) => member.name === name && member.state === "active") || undefined;
  };
  await eventually(`${name} is active`, 120, isActive, logs);
}

async function assertNoneWasLost(): Promise<void> {
  for (const node of ["n001", "n002"]) {
    assert.equal((await cluster.nodeOf(node)).phase, "up");
    assert.deepEqual(
      (await cluster.eventsOf(node)).filter(({ kind }) => kind === "lost"),
      [],
    );
  }
}

before(
  async () => {
    const flags = "--heads 2 --nodes 2 --no-wait --firmware bios --image busybox --image-store".split(" ");
    expectSuccess(await lab("up", ...flags, imageStore), ["lab up"]);
    // n002 pauses in its initrd until the crash.
    await waitForPhase("n002", 300, "starting", "root");
    await controlMachine(machinePaths(paths, "n002").control, "stop");
    await waitForPhase("n001", 200, "up");
    reads = await startUncachedReads(
      (script) => on("n001", script),
      join(imageStore, "busybox/current/rootfs"),
    );
  },
  { timeout: 400_000 },
);

after(async () => void (await lab("down")));

test(
  "a job, a boot and add-node continue through a crash of the active head",
  { timeout: 400_000 },
  async () => {
    assert.deepEqual((await json<HeadsResponse>("head", "status")).problems, []);
    const acknowledged: string[] = [];
    const adding = new AbortController();
    const added = (async () => {
      for (let count = 1; !adding.signal.aborted; count += 1)
        if ((await provision("add-node", `added${count}`)).exitCode === 0) acknowledged.push(`added${count}`);
    })();
    const waitForAddition = async (count = acknowledged.length): Promise<unknown> =>
      eventually("a node is added", 120, async () => acknowledged.length > count || undefined, logs);
    try {
      await waitForAddition();
      await controlMachine(machinePaths(paths, "n002").control, "cont");
      assert.equal(expectSuccess(await lab("head", "crash"), ["crash"]).stdout, "pc1 has crashed");
      await waitUntilActive("pc2");
      await waitForAddition();
    } finally {
      adding.abort();
      await added;
    }
    await reads.check();
    await waitForPhase("n002", 200, "up");
    await assertNoneWasLost();
    const { nodes } = await readFromHead<NodesResponse>(paths.socket, "/api/nodes");
    assert.deepEqual(
      acknowledged.filter((name) => !nodes.some((node) => node.name === name)),
      [],
    );
    // n001 mounted /shared from the first head, and n002 from the second, which has the first one's name.
    await on("n001", "echo written > /shared/file");
    assert.equal(await on("n002", "until cat /shared/file; do sleep 1; done"), "written");
    assert.match(await on("n002", "nslookup -type=a pc1.lab.lan"), /pc1\.lab\.lan\s+Address: 10\.77\.0\.1$/m);
  },
);

test("the crashed head returns as the standby and takes over again", { timeout: 300_000 }, async () => {
  assert.equal(expectSuccess(await lab("head", "start"), ["start"]).stdout, "pc1 is running");
  expectSuccess(await provision("head", "handover"), ["handover"]);
  await waitUntilActive("pc1");
  await reads.check();
  await assertNoneWasLost();
  const { stdout } = await execa("ip", ["netns", "exec", memberPaths(paths, "pc2").namespace, "ss", "-Hltn"]);
  assert.doesNotMatch(stdout, /:2049\b/);
});

test("lab down removes the members too", async () => {
  expectSuccess(await lab("down"), ["down"]);
  assert.deepEqual(tracesOf(paths, machine), []);
});
