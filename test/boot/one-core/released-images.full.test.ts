import assert from "node:assert/strict";
import { rmSync } from "node:fs";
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

test(
  "an image that the previous release has built boots, runs a job and gets a live update",
  timeLimit(2400),
  async () => {
    await checkOut(release, join(place, "release"));
    const build = '"$2" build-image debian-13 --image-store "$1"';
    await privateStore(
      "debian-13",
      await keptStore(release, build, join(place, "release/scripts/provision")),
    );
    expectSuccess(await lab("up", "--nodes", "1", ...store), ["lab up"]);
    await assertNoFailedUnit(rack, "n001");
    await assertRunsJob(rack, "n001");
    await assertGetsLiveUpdate(rack, "n001");
  },
);

test("an image that is derived from it rebuilds the old initrd, and boots", timeLimit(2400), async () => {
  writeFiles(join(place, "derived"), {
    "image.yaml": "from: debian-13\ndracut: { drivers: [dummy] }\nkernelArguments: [rd.driver.pre=dummy]\n",
  });
  await execa(command, ["build-image", "derived", "--definition", join(place, "derived"), ...store]);
  expectSuccess(await provision("set-node", "n001", "--image", "derived"), ["set-node"]);
  expectSuccess(await provision("reboot", "n001"), ["reboot"]);
  assert.equal(
    await on("n001", "ls /boot | xargs; ls -d /sys/module/dummy"),
    "initrd.img vmlinuz\n/sys/module/dummy",
  );
});
