import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { EventsResponse } from "../../server/state/model/responses/events.ts";
import { bootLab, expectSuccess, machineBefore, namespaceInode, tracesOf } from "../support/lab/boot-lab.ts";
import { type BrokenImages, brokenImages, removeOldStores } from "../support/images/broken-images.ts";
import { labParts } from "../support/lab/lab-part.ts";
import { fullRun } from "../support/general/long-test.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { testAccounts } from "./rack/accounts.ts";
import { testAdministration } from "./rack/administration.ts";
import { testAgentCpus } from "./rack/agent-cpus.ts";
import { testClock } from "./rack/clock.ts";
import { testFiles } from "./rack/files.ts";
import { testFirstBoot } from "./rack/first-boot.ts";
import { testHealth } from "./rack/health.ts";
import { heartbeatTests } from "./rack/heartbeats.ts";
import { testJobs } from "./rack/jobs.ts";
import { testLimits } from "./rack/limits.ts";
import { testLocks } from "./rack/locks.ts";
import { waitForState } from "./rack/members.ts";
import { testMounts } from "./rack/mounts.ts";
import { networkServiceTests } from "./rack/network-services.ts";
import { testNewMachines } from "./rack/new-machines.ts";
import { testRoots } from "./rack/root.ts";
import { testRotation } from "./rack/rotation.ts";
import { testWatchdog } from "./rack/watchdog.ts";
import { wireWatch } from "./rack/wire.ts";

/** Two nodes are booted once, and all parts share them. */
const rack = bootLab();
const { lab, json, provision, status, paths, why, waitForPhase } = rack;
const nodes = ["n001", "n002"];
const part = labParts(rack, nodes);
const wire = wireWatch(rack, "n002", "52:54:00:77:00:02", "n001");
const machine = machineBefore();
let images: BrokenImages | undefined;
let inode: number | undefined;

before(async () => {
  removeOldStores();
  images = await brokenImages();
  expectSuccess(
    await lab("up", "--nodes", "2", "--firmware", "bios,uefi", "--image-store", images.store, "--no-wait"),
    ["lab up"],
  );
  expectSuccess(await lab("power", "n002", "off"), ["power off"]);
  expectSuccess(await provision("set-node", "n002", "--setting", "root=nfs-directory"), ["set-node"]);
  await wire.begin();
  expectSuccess(await lab("power", "n002", "on"), ["power on"]);
  await Promise.all(nodes.map((name) => waitForPhase(name, 480, "up")));
  inode = namespaceInode(paths);
}, timeLimit(540));

after(async () => {
  await lab("down");
  images?.remove();
});

part("first boot", testFirstBoot);
part("jobs", testJobs);
part("network services", networkServiceTests);
part("clock", testClock);
part("secrets on the wire", wire.declareTest);
part("rotation", testRotation);
part("accounts", testAccounts);
part("files of jobs", testFiles);
part("mounts", testMounts);
if (fullRun) part("locks", testLocks);
part("root", testRoots);
part("watchdog", testWatchdog);
part("limits", testLimits, { incidents: /out of memory|files in RAM|process limit/ });
if (fullRun) part("new machines", () => testNewMachines(rack, () => images ?? assert.fail("no images")));
if (fullRun) part("the agent's CPUs", testAgentCpus);
part("health", testHealth);
part("heartbeats", heartbeatTests);
part("administration", testAdministration);

// These two tests end the lab.
test("a node whose power is cut is lost, and why says what that may be", async (t) => {
  await waitForState(rack, "n001", ["n002"], 60, "alive");
  const cutAtMs = Date.now();
  expectSuccess(await lab("power", "n002", "off"), ["power off"]);
  await waitForPhase("n002", 60, "lost");
  const { events } = await json<EventsResponse>("events", "n002");
  const lost = events.findLast(({ kind }) => kind === "lost");
  assert.ok(lost !== undefined);
  t.diagnostic(`lost ${((lost.atMs - cutAtMs) / 1000).toFixed(1)} s after the power was cut`);
  assert.match((await why("n002")).summary, /last heartbeat was .*powered off/);
  assert.equal((await status()).nodes.find(({ name }) => name === "n002")?.state, "off");
  await waitForState(rack, "n001", ["n002"], 60, "dead");
});

test("lab down leaves no process, namespace, interface, mount or file", async () => {
  expectSuccess(await lab("down"), ["lab down"]);
  assert.deepEqual(tracesOf(paths, machine, inode), []);
  const again = await lab("down");
  assert.equal(again.exitCode, 0);
  assert.match(again.stdout, /no lab to remove/);
});
