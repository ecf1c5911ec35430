import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { bootLab, expectSuccess, imageStore } from "../../support/boot-lab.ts";

const { lab, on, paths, provision } = bootLab();
after(() => lab("down"));

const reboot = async () => expectSuccess(await provision("reboot", "n001", "--timeout", "500"), ["reboot"]);

const resets = () =>
  readFileSync(join(dirname(paths.config), "n001.console.log"), "latin1").split("softdog: Initiating")
    .length - 1;

/** Adds lines to a unit until the next boot. */
const override = (unit: string, lines: string) =>
  on(
    "n001",
    `mkdir -p /run/systemd/system/${unit}.d; printf '${lines}\\n' >/run/systemd/system/${unit}.d/test.conf`,
  );

/** Starts a service that never stops, and that systemd waits for without a limit. */
const blockShutdown = () =>
  on(
    "n001",
    "systemctl daemon-reload; systemd-run -r -p TimeoutStopSec=infinity -p 'ExecStop=/bin/sleep infinity' true",
  );

test("a node is up", { timeout: 900_000 }, async () => {
  expectSuccess(await lab("up", "--nodes", "1", "--firmware", "bios", "--image-store", imageStore), [
    "lab up",
  ]);
});

test("a service that never stops does not prevent a reboot", { timeout: 700_000 }, async () => {
  assert.equal(await on("n001", "systemctl show -P JobTimeoutUSec reboot.target"), "4min");
  await override("reboot.target", "[Unit]\\nJobTimeoutSec=20");
  await override("provision-reboot-watchdog.service", "[Service]\\nEnvironment=RESET_SECONDS=3600");
  await blockShutdown();
  await reboot();
  assert.equal(resets(), 0);
});

test("the kernel resets a node whose systemd does not end the shutdown", { timeout: 700_000 }, async () => {
  await override("reboot.target", "[Unit]\\nJobTimeoutSec=infinity");
  await override("provision-reboot-watchdog.service", "[Service]\\nEnvironment=RESET_SECONDS=30");
  await blockShutdown();
  await reboot();
  assert.equal(resets(), 1);
});

test(
  "thirty reboots, each issued as soon as the node is up, all come back",
  { timeout: 7_200_000 },
  async () => {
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
  },
);
