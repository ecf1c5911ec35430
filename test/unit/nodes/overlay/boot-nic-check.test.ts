import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { openCore } from "../../../../server/wiring/core.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { addKernelVersion } from "../../../support/images/image-versions.ts";
import { inventoryCommands } from "../../../support/inventory/inventory.ts";

const driverFile = (name) => `kernel/drivers/net/ethernet/${name}.ko`;
const card = "pci:v00008086d0000100Esv*sd*bc*sc*i*";
const full = { [driverFile("e1000")]: [card], [driverFile("igb")]: ["pci:v00008086d00001521sv*sd*bc*sc*i*"] };
const bootNic = {
  name: "eth0",
  mac: "52:54:00:00:00:01",
  driver: "e1000",
  pciId: "8086:100e",
  port: 0,
  linkUp: true,
};
const otherNic = { ...bootNic, name: "eth1", mac: "52:54:00:00:00:02", driver: "igb", pciId: "8086:1521" };
const onlyIgb = { modules: { [driverFile("igb")]: full[driverFile("igb")] } };

/** Orders a reboot of a node that runs a kernel with all drivers, and whose next image has the kernel `next`. */
async function reboot(t, next, { nics = [bootNic, otherNic], settings = [] } = {}) {
  const state = temporaryDirectory(t);
  const running = addKernelVersion(join(state, "images"), "debian-13", 2, "current", {
    release: "6.1",
    modules: full,
  });
  addKernelVersion(join(state, "images"), "lean", 1, "current", { release: "6.2", ...next });
  const core = await openCore(configIn(state), { log: silentLog });
  t.after(() => core.close());
  const { directory, useCases, tracker } = core;
  const inventory = inventoryCommands(useCases);
  await inventory.addNodes({ range: "n1", macs: [bootNic.mac] });
  const node = directory.byName("n1");
  const event = { ...tracker.subjectOf(node), atMs: Date.now(), bytes: 1 };
  tracker.record({ ...event, kind: "script", known: true });
  tracker.record({ ...event, kind: "kernel", file: running, durationMs: 1, via: "http" });
  const cpu = { model: "Test", sockets: 1, cores: 1, threads: 1, mhz: 1 };
  const hardware = { cpu, memoryBytes: 2 ** 33, kernel: "6.1", firmware: "uefi", nics, disks: [] };
  const load = { average: [0, 0, 0], runnable: 0, memoryAvailableBytes: 1, cpuBusy: 0 };
  await useCases.nodeReports.report(node, { uptimeSeconds: 1, load, hardware }, node.ip);
  await inventory.setNodes({ range: "n1", image: "lean", settings });
  const request = { range: "n1", change: { kind: "reboot", now: false, fast: false } };
  await useCases.actions.run("POST /api/v1/job-rules", request, { user: "anna", command: "reboot" });
  return core.jobRules.of(node.id).rebooting !== undefined;
}

test("reboot refuses a kernel without a driver for the boot NIC", async (t) => {
  const message = /^n1 could not boot: the kernel 6\.2 of lean@\S+ lacks e1000, the driver of the boot NIC$/;
  await assert.rejects(reboot(t, onlyIgb), { message });
  await assert.rejects(reboot(t, { builtIn: [driverFile("igb")] }), { message });
});

for (const [what, next, options] of [
  ["lacks only another NIC's driver", { modules: { [driverFile("e1000")]: [card] } }],
  [
    "has the driver only in its initrd",
    { files: { "usr/lib/modules/6.2/modules.dep": `${driverFile("e1000")}:\n` } },
  ],
  ["has the driver built in", { builtIn: [driverFile("e1000")] }],
  ["has another driver for the card", { modules: { "updates/vendor.ko": [card] } }],
  ["has a built-in driver whose cards are unknown", { builtIn: [driverFile("new")] }],
  [
    "may lack a driver that is no module of the running one",
    onlyIgb,
    { nics: [{ ...bootNic, driver: "vif" }] },
  ],
  ["may lack the driver of a NIC without IDs", onlyIgb, { nics: [{ ...bootNic, pciId: undefined }] }],
  ["has the driver of a bond's other member", onlyIgb, { settings: ["bonds.bond0.ports=boot0,onboard/2"] }],
] as const) {
  test(`reboot accepts a kernel that ${what}`, async (t) => {
    assert.equal(await reboot(t, next, options), true);
  });
}
