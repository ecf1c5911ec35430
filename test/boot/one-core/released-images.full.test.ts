import assert from "node:assert/strict";
import { readFileSync, readlinkSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { execa } from "execa";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { bootLab, command, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import {
  assertGetsLiveUpdate,
  assertNoFailedUnit,
  assertRunsJob,
} from "../../support/images/foreign-node.ts";
import { keptStore, privateStore } from "../../support/images/private-store.ts";
import { checkOut, previousRelease } from "../../support/releases/release-checkout.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { createHeadProcess } from "../../support/head/head-process.ts";
import { eventsUntil, startFirmwareMachine } from "../../support/netboot/firmware-machine.ts";
import { createRack } from "../../support/network/netns.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const release = previousRelease.commit;
const place = join(dirname(imageStore), `images-of-test-${process.pid}`);
const store = ["--image-store", join(place, "store")];
const rack = bootLab();
const { lab, on, provision } = rack;
after(async () => {
  await lab("down");
  rmSync(place, { recursive: true, force: true });
});

/** Adds the image `name` to the test's store, as the release builds it. */
async function addReleasedImage(name: string) {
  const build = `"$2" build-image ${name} --image-store "$1"`;
  await privateStore(name, await keptStore(release, build, join(place, "release/scripts/provision")));
  return readlinkSync(join(place, "store", name, "current"));
}

test(
  "an image that the previous release has built boots, runs a job and gets a live update",
  timeLimit(2400),
  async () => {
    await checkOut(release, join(place, "release"));
    await addReleasedImage("debian-13");
    expectSuccess(await lab("up", "--nodes", "1", ...store), ["lab up"]);
    await assertNoFailedUnit(rack, "n001");
    await assertRunsJob(rack, "n001");
    await assertGetsLiveUpdate(rack, "n001");
  },
);

test("an image that is derived from it boots with a new initrd", timeLimit(2400), async () => {
  writeFiles(join(place, "derived"), {
    "image.yaml": "from: debian-13\ndracut: { drivers: [dummy] }\nkernelArguments: [rd.driver.pre=dummy]\n",
  });
  await execa(command, ["build-image", "derived", "--definition", join(place, "derived"), ...store]);
  expectSuccess(await provision("set-node", "n001", "--image", "derived"), ["set-node"]);
  expectSuccess(await provision("reboot", "n001"), ["reboot"]);
  assert.equal(await on("n001", "ls -d /sys/module/dummy"), "/sys/module/dummy");
});

test("its busybox boots with a TPM, at the enrollment and after it", timeLimit(1200), async () => {
  await lab("down");
  const version = await addReleasedImage("busybox");
  const machine = ["--nodes", "1", "--image", "busybox", "--tpm", "--memory", "1024"];
  expectSuccess(await lab("up", ...machine, ...store), ["lab up"]);
  expectSuccess(await provision("reboot", "n001"), ["reboot"]);
  assert.equal((await rack.nodeOf("n001")).identity?.method, "tpm");
  assert.equal(readlinkSync(join(place, "store/busybox/current")), version);
  await lab("down");
});

test("its debian-13 comes up with Secure Boot", timeLimit(1200), async (t) => {
  const [directory, mac] = [temporaryDirectory(t), "52:54:00:77:00:42"];
  const network = await createRack({ clients: [] });
  t.after(network.dispose);
  const head = createHeadProcess(network, directory, {
    loaderDirectory: "/usr/lib/ipxe",
    imageStore: join(place, "store"),
  });
  t.after(() => head.stop("SIGKILL"));
  await head.start();
  const node = ["add-node", "n001", "--mac", mac, "--loader", "shim", "--kernel-argument", "console=ttyS0"];
  expectSuccess(await head.provision(...node), node);
  const { head: host } = network;
  const machine = { mac, host, bridge: host.device, directory, memoryMebibytes: 1024 };
  await startFirmwareMachine(network, { ...machine, boots: "secure" });
  for (const phase of ["overlay", "root", "up"]) await eventsUntil(head, phase, ({ kind }) => kind, "n001");
  assert.match(readFileSync(join(directory, mac, "console.log"), "utf8"), /secureboot: Secure boot enabled/);
});
