import assert from "node:assert/strict";
import { test } from "node:test";
import { kernelArguments } from "../../../../server/netboot/boot/boot-plan.ts";
import { directoryOf, nodeOf } from "../../../support/dhcp/dhcp-scene.ts";

function argumentsOf(rebootsByDefault: boolean, recovery: object = {}): string[] {
  const node = { ...nodeOf("n1", "10.77.0.5", []), settings: { recovery }, kernelArguments: ["panic=0"] };
  const list = kernelArguments({
    node,
    image: { kernelArguments: ["panic=5"] },
    directory: directoryOf([node]),
    siteArguments: [],
    rebootsByDefault,
    rootArguments: [],
  });
  return list.filter((argument) => /panic|watchdog/.test(argument));
}

test("the arguments for recovery precede those of the image and the administrator, which therefore win", () => {
  assert.deepEqual(argumentsOf(true), [
    "panic=10",
    "oops=panic",
    "softlockup_panic=1",
    "nmi_watchdog=panic",
    "watchdog_thresh=20",
    "provision.watchdog=auto:60",
    "panic=5",
    "panic=0",
  ]);
});

test("a node's setting takes precedence over the configuration", () => {
  assert.deepEqual(argumentsOf(false), ["panic=5", "panic=0"]);
  assert.deepEqual(argumentsOf(true, { reboot: false }), ["panic=5", "panic=0"]);
  assert.deepEqual(argumentsOf(false, { reboot: true }), argumentsOf(true));
});

test("the times and the kind of watchdog are settings", () => {
  const list = argumentsOf(true, { panicSeconds: 3, watchdog: "software", watchdogSeconds: 600 });
  for (const expected of ["panic=3", "watchdog_thresh=60", "provision.watchdog=software:600"])
    assert.ok(list.includes(expected), expected);
  assert.ok(argumentsOf(true, { watchdog: "off" }).includes("provision.watchdog=off"));
});
