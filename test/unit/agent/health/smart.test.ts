import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { DiskHealth } from "../../../../agent/health/disk-health.ts";
import { smartResult } from "../../../../agent/health/smart.ts";
import { temporaryDirectory } from "../../../support/temporary.ts";

// The outputs are invented, with the field names of smartctl 7.
const printed = (output) => ({ stdout: JSON.stringify(output), stderr: "" });
const good = { smart_status: { passed: true } };
const bad = { smart_status: { passed: false } };
const asleep = {
  smartctl: {
    exit_status: 2,
    messages: [{ string: "Device is in STANDBY mode, exit(2)", severity: "information" }],
  },
};
const ata = (name, string, when_failed = "") => ({
  ...good,
  ata_smart_attributes: { table: [{ name, when_failed, raw: { value: 2 ** 40, string } }] },
});

test("a disk passes only if it reports good health and has no current damage", () => {
  const cases = [
    [good, "passed"],
    [bad, "failing (the disk predicts its failure)"],
    [ata("Current_Pending_Sector", "8"), "failing (unreadable sectors: 8)"],
    [ata("Reallocated_Sector_Ct", "3 (0 2)"), "passed (reallocated sectors: 3)"],
    [ata("Seek_Error_Rate", "123456789", "past"), "passed"],
    [ata("Spin_Retry_Count", "9", "now"), "failing (Spin_Retry_Count has reached its threshold)"],
    [{ ...good, smartctl: { exit_status: 128 } }, "failing (a self-test has failed)"],
    [{ ...good, scsi_grown_defect_list: 100 }, "failing (reallocated sectors: 100)"],
    [
      { ...bad, nvme_smart_health_information_log: { critical_warning: 8, media_errors: 2 } },
      "failing (it has become read-only, uncorrected errors: 2)",
    ],
    [{ ...good, smart_support: { available: false } }, "not read: the disk or its controller has no SMART"],
    [asleep, "not read: Device is in STANDBY mode"],
    [{}, "not read: the disk reports no health status"],
    [null, "not read: smartctl printed no JSON, which needs version 7"],
  ];
  for (const [output, text] of cases) assert.equal(smartResult(printed(output)).text, text);
  assert.equal(
    smartResult({ stdout: "", stderr: "smartctl is not installed" }).text,
    "not read: smartctl is not installed",
  );
});

const disk = { name: "sda", bytes: 1, rotational: true, serial: "Z1", path: "pci-0-ata-3" };

function scene(t) {
  const root = temporaryDirectory(t);
  for (const path of ["device/power", "sda1"])
    mkdirSync(`${root}/sys/block/sda/${path}`, { recursive: true });
  let [nowMs, output] = [0, undefined];
  const [runs, settings] = [[], {}];
  const run = async (argv) => {
    runs.push(argv);
    return printed(await Promise.resolve(output));
  };
  const health = new DiskHealth({ root, settings: () => settings, run, nowMs: () => nowMs });
  health.watch([disk]);
  const after = async (seconds, next) => {
    [nowMs, output] = [nowMs + seconds * 1000, next];
    health.problems();
    await settle();
    return health.problems().map(({ message }) => message);
  };
  return {
    health,
    runs,
    settings,
    after,
    set: (file, text) => writeFileSync(`${root}/sys/block/sda/device/${file}`, `${text}\n`),
  };
}

test("a failing disk is named after the boot, stays failing while it sleeps, and is forgotten when it is replaced", async (t) => {
  const { health, runs, after } = scene(t);
  const failing = [
    "sda (serial number Z1, path pci-0-ata-3): SMART: failing (the disk predicts its failure)",
  ];
  assert.deepEqual(await after(5, bad), []);
  assert.deepEqual(await after(15, bad), failing);
  assert.deepEqual(await after(1800, asleep), failing);
  assert.deepEqual([health.watch([disk])[0].smartState, health.problems()[0].cause], ["failing", "smart"]);
  assert.deepEqual(
    runs.map((argv) => argv.includes("--nocheck=standby")),
    [true, true],
  );
  assert.equal(health.watch([{ ...disk, serial: "Z2" }])[0].smart, "not read yet");
  assert.deepEqual(health.problems(), []);
});

test("smartctl is not started for a suspended disk, a disabled check, or while it hangs", async (t) => {
  const { health, runs, after, set, settings } = scene(t);
  set("power/runtime_status", "suspended");
  await after(20, good);
  assert.equal(health.watch([disk])[0].smart, "not read: the disk is suspended");
  set("power/runtime_status", "active");
  settings.smart = { enabled: false };
  await after(1800, good);
  assert.equal(runs.length, 0);
  assert.equal(health.watch([disk])[0].smartState, "disabled");
  delete settings.smart;
  for (const seconds of [5, 3600]) await after(seconds, new Promise(() => {}));
  assert.equal(runs.length, 1);
});

test("a disk that the kernel has taken offline is named, also by its partition", async (t) => {
  const { health, after, set } = scene(t);
  set("state", "offline");
  assert.deepEqual(await after(0), [`${health.describe("/dev/sda1")}: the kernel has taken it offline`]);
});

test("damage counts under the names that SSD vendors give it", () => {
  for (const name of ["Pending_Sector_Count", "Uncorrectable_ECC_Ct", "Retired_Block_Count"])
    assert.equal(smartResult(printed(ata(name, "200"))).state, "failing", name);
  // Sound Crucial disks set this count for a moment.
  assert.equal(smartResult(printed(ata("Current_Pending_ECC_Cnt", "1"))).state, "passed");
});

test("only a later long self-test outdates a failed one of a SAS disk", () => {
  const [short, long, failed] = [
    [1, 0],
    [2, 0],
    [2, 7],
  ].map(([code, result]) => ({ code: { value: code }, result: { value: result } }));
  const stateOf = (scsi_self_test_0, scsi_self_test_1) =>
    smartResult(printed({ ...good, smartctl: { exit_status: 128 }, scsi_self_test_0, scsi_self_test_1 }))
      .state;
  assert.deepEqual(
    [stateOf(long, failed), stateOf(short, failed), stateOf(failed, long)],
    ["passed", "failing", "failing"],
  );
});
