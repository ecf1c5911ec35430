import assert from "node:assert/strict";
import { after, test } from "node:test";
import { bootLab, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { scaled, timeLimit } from "../../support/general/time-limit.ts";

const { lab, on, provision } = bootLab();
after(() => lab("down"));

const reboot = async () =>
  expectSuccess(await provision("reboot", "n001", "--timeout", `${scaled(500)}`), ["reboot"]);

test("a node is up", timeLimit(1800), async () => {
  expectSuccess(await lab("up", "--nodes", "1", "--firmware", "bios", "--image-store", imageStore), [
    "lab up",
  ]);
});

test("thirty reboots, each issued as soon as the node is up, all come back", timeLimit(8400), async () => {
  // Without the time limits, a shutdown that hangs fails the test.
  const settings = [
    "files./etc/systemd/system/reboot.target.d/test.conf.content=[Unit]\nJobTimeoutSec=infinity\n",
    "services.provision-reboot-watchdog.service=off",
  ];
  expectSuccess(await provision("set-node", "n001", ...settings.flatMap((each) => ["--setting", each])), [
    "set-node",
  ]);
  await reboot();
  for (let count = 0; count < 30; count += 1) await reboot();
  assert.equal(await on("n001", "systemctl show -P JobTimeoutUSec reboot.target"), "infinity");
});
