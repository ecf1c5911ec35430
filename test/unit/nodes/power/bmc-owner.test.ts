import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { uuidForms } from "../../../../server/nodes/power/bmc-owner.ts";
import { RedfishSystem } from "../../../../server/nodes/power/redfish/system.ts";
import { powerCyclesDeps } from "../../../../server/wiring/recovery.ts";
import { RedfishMock } from "../../../support/hardware/redfish-mock.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";
import { provisionOrThrow } from "../../cli/in-process.ts";
import { headWith } from "./power-fixture.ts";

const uuidOf = (machine: number): string => `6f1c52a0-7b3d-4e18-9a44-00000000000${machine}`;
const macOf = (machine: number): string => `52:54:00:00:01:0${machine}`;
const refused = /n1: its BMC reports the UUID of n2, which is up, so nothing was switched/;

/** Returns a head with n1 to n3. The BMC of n1 is the only one with an identity. */
async function rack(t: TestContext, identity: RedfishMock["identity"] = { UUID: uuidOf(2) }) {
  const bmc = Object.assign(new RedfishMock(), { identity });
  const head = await headWith(t, bmc, new RedfishMock(), new RedfishMock());
  const { core } = head;
  await head.run("set-node", "n[1-3]", "--mac", `${macOf(1)}+`);
  return {
    ...head,
    bmc,
    provision: (...words: string[]) => provisionOrThrow([...words, "--config", core.config.file]),
    boot: async (name: string, machine: number, fields = {}) => {
      const nics = [{ name: "eth0", mac: macOf(machine), driver: "igb", port: 0, linkUp: true }];
      const hardware = {
        ...hardwareWith(),
        nics,
        uuid: uuidOf(machine),
        serial: `QX70${machine}`,
        ...fields,
      };
      healthScene(core).reboot(name);
      await healthScene(core).report(name, { hardware });
    },
    stop: (name: string) =>
      core.tracker.record({
        kind: "stopping",
        ...core.tracker.subjectOf(core.directory.byName(name)),
        atMs: Date.now(),
      }),
  };
}

test("no action stops the machine of another node that is up, unless it is forced", async (t) => {
  const { provision, bmc, boot } = await rack(t);
  await boot("n1", 1);
  await boot("n2", 2);
  for (const words of [["off"], ["cycle"], ["reset"], ["shutdown"], ["off", "--dry-run"]]) {
    const { stderr, status } = await provision("power", ...words, "n1");
    assert.match(stderr, refused);
    assert.match(stderr, new RegExp(`try: .*provision power ${words[0]} n1 --force`));
    assert.equal(status, 1);
  }
  assert.equal((await provision("power", "on", "n1")).status, 0);
  assert.deepEqual(bmc.switches, []);
  const forced = await provision("power", "off", "n1", "--force");
  assert.match(forced.stderr, /warning: n1: its BMC reports the UUID of n2, which is up/);
  assert.deepEqual(bmc.switches, ["off"]);
});

test("the head's own power cycles are refused too, also for a node that has never booted", async (t) => {
  const { core, bmc, boot } = await rack(t);
  await boot("n2", 2);
  const { switchPower } = powerCyclesDeps(core, core.log);
  const recovery = await switchPower(core.directory.byName("n1"), "cycle", new AbortController().signal);
  assert.match(recovery.error, /UUID of n2, which is up/);
  const { nodes } = await core.useCases.power.change(
    { range: "n1", action: "cycle", ignoresNextBoot: true },
    "test",
  );
  assert.match(nodes[0].error, /UUID of n2, which is up/);
  assert.deepEqual(bmc.switches, []);
});

test("the report that a moved machine has left behind does not make its UUID a shared one", async (t) => {
  const { provision, run, boot, stop } = await rack(t, { UUID: uuidOf(1) });
  await boot("n1", 1);
  stop("n1");
  await run("set-node", "n1", "--mac", macOf(9));
  await run("set-node", "n2", "--mac", macOf(1), "--bmc-moved");
  await boot("n2", 1);
  assert.match((await provision("power", "off", "n1")).stderr, refused);
});

const placeholder = "03000200-0400-0500-0006-000700080009";

for (const [name, identity, machines] of [
  ["its own UUID", { UUID: uuidOf(1), SerialNumber: "QX702" }, {}],
  ["no identity", {}, {}],
  ["values of another type", { UUID: null, SerialNumber: 702 }, {}],
  ["a UUID that no node has", { UUID: uuidOf(9) }, {}],
  ["a placeholder", { UUID: placeholder }, { n2: { uuid: placeholder } }],
  ["a UUID that two other nodes share", { UUID: uuidOf(2) }, { n3: { uuid: uuidOf(2) } }],
  ["a UUID that the node shares", { UUID: uuidOf(2) }, { n1: { uuid: uuidOf(2) } }],
  ["a serial number that the node shares", { SerialNumber: "QX702" }, { n1: { serial: "QX702" } }],
] as const) {
  test(`a BMC with ${name} is switched without a warning`, async (t) => {
    const { provision, bmc, boot, stop } = await rack(t, identity);
    for (const machine of [1, 2, 3]) await boot(`n${machine}`, machine, machines[`n${machine}`]);
    stop("n1");
    const { stderr, status } = await provision("power", "off", "n1");
    assert.deepEqual([stderr, status, bmc.switches], ["", 0, ["off"]]);
  });
}

test("another node's serial number, or the UUID of one that is not up, only warns", async (t) => {
  const { provision, bmc, boot, stop } = await rack(t, { SerialNumber: "qx 702" });
  await boot("n2", 2);
  const bySerial = await provision("power", "shutdown", "n1", "--json");
  assert.equal(
    JSON.parse(bySerial.stdout).nodes[0].warning,
    "its BMC reports the serial number of n2, which is up",
  );
  Object.assign(bmc, { power: "On", identity: { UUID: uuidOf(2) } });
  stop("n2");
  const byUuid = await provision("power", "off", "n1");
  assert.match(byUuid.stderr, /warning: n1: its BMC reports the UUID of n2\n/);
  assert.deepEqual([bySerial.status, byUuid.status, bmc.power], [0, 0, "Off"]);
});

test("check-rack reports the BMC of another node, also for a node that has never appeared", async (t) => {
  const { provision, boot } = await rack(t);
  const findings = async () =>
    JSON.parse((await provision("check-rack", "n1", "--json")).stdout)
      .findings.filter(({ check }) => check === "BMC address")
      .map(({ node, found }) => `${node}: ${found}`);
  assert.deepEqual(await findings(), []);
  await boot("n2", 2);
  assert.deepEqual(await findings(), ["n1: the BMC of n2"]);
  await boot("n1", 1);
  assert.deepEqual(await findings(), ["n1: the BMC of n2"]);
});

test("a BMC that fails to report its identity is switched", async (t) => {
  const { core, bmc, boot } = await rack(t);
  await boot("n2", 2);
  t.mock.method(RedfishSystem.prototype, "identity", () => Promise.reject(new Error("invalid command")));
  const { nodes } = await core.useCases.power.change({ range: "n1", action: "off" }, "test");
  assert.deepEqual([nodes[0].error, bmc.switches], [undefined, ["off"]]);
});

test("a UUID is recognized in the byte orders of RFC 4122, SMBIOS and IPMI", () => {
  const uuid = "6f1c52a0-7b3d-4e18-9a44-3cecef010203";
  for (const bytes of [
    uuid.toUpperCase(),
    "a0521c6f3d7b184e9a443cecef010203",
    "030201efec3c449a184e3d7ba0521c6f",
  ])
    assert.ok(uuidForms(bytes).includes(uuid), bytes);
  for (const bytes of [
    "",
    "OpenBmc",
    "0".repeat(32),
    "fe".repeat(16),
    "00020003000400050006000700080009",
    "00000000-0000-0000-0807-060504030201",
    "8a95d198-7f46-11e5-bf8b-08002704d48e",
  ])
    assert.deepEqual(uuidForms(bytes), [], bytes);
});
