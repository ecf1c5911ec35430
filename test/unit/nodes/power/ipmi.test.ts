import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { IpmiDriver } from "../../../../server/nodes/power/ipmi/driver.ts";
import type { BmcInventory } from "../../../../server/state/model/responses/bmc.ts";
import { nodeOf } from "../../../support/dhcp/dhcp-scene.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { switchWith } from "./power-fixture.ts";

const networkCycle = { action: "cycle", networkBoot: true } as const;

/**
 * Returns a driver whose ipmitool has the output and the exit statuses of version 1.8.19, for a BMC that OpenIPMI's simulator
 * cannot imitate. `habits` are further branches of the `case`. The file `flags` holds the first two bytes of the boot flags.
 */
function bmcThat(t: TestContext, habits = "") {
  const directory = temporaryDirectory(t);
  const script = `#!/bin/sh
cd ${directory}
echo "$*" >>arguments
fail() { echo "$@" >&2; exit 1; }
first() { [ ! -e seen ] && touch seen; }
case "$*" in
  ${habits}
esac
case "$*" in
  *"power status") echo "Chassis Power is $(cat power)" ;;
  *"power on") echo on >power; echo "on $(cat flags)" >>switches; echo "Chassis Power Control: Up/On" ;;
  *"power off") echo off >power; echo off >>switches; echo "Chassis Power Control: Down/Off" ;;
  *"bootdev pxe") echo "80 04" >flags; echo "Set Boot Device to pxe" ;;
  *"bootdev pxe options=efiboot") echo "a0 04" >flags; echo "Set Boot Device to pxe" ;;
  *"0x08 0x05 0 0 0 0 0") echo "00 00" >flags ;;
  *"0x09 0x05 0 0") echo " 01 05 $(cat flags) 00 00 00" ;;
  *"0x09 0x03 0 0") echo " 01 03 08" ;;
esac`;
  const files = { ipmitool: script, power: "on", flags: "00 00", switches: "" };
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(directory, name), text, { mode: 0o755 });
  const read = (name: string): string => readFileSync(join(directory, name), "latin1").trim();
  return { driver: new IpmiDriver(directory), read };
}

const cannotLogIn = 'fail "Error: Unable to establish IPMI v2 / RMCP+ session"';

const noResources = `{ echo "Error in open session response message : insufficient resources for session" >&2; ${cannotLogIn}; }`;

const survivable = {
  "behaves as specified": "",
  "forgets the device when the power is cut": '*"power off") echo "20 04" >flags ;;',
  "forgets the device after 60 s unless told not to": `*"0x08 0x03 0x08") touch keeps ;;
    *"power on") [ -e keeps ] || echo "20 04" >flags ;;`,
  "refuses to disable that timer":
    '*"0x08 0x03 0x08") fail "Unable to send RAW command (channel=0x0 netfn=0x0 lun=0x0 cmd=0x8 rsp=0x80): Unknown (0x80)" ;;',
  "takes the device only while the machine is off": `*bootdev*) grep -q off power ||
    { echo "Set Chassis Boot Parameter 5 failed: Command not supported in present state" >&2; exit 0; } ;;`,
  "refuses the state that it has just reached": `*"power off") echo off >power; echo off >>switches
    fail "Set Chassis Power Control to Down/Off failed: Command not supported in present state" ;;`,
  "is busy once": '*"power on") first && fail "Set Chassis Power Control to Up/On failed: Node busy" ;;',
  "has no free session at first": `*) [ $(wc -l <arguments) -le 3 ] && ${noResources} ;;`,
  "does not respond just after the power is cut": `*) grep -q off power && echo >>lost && [ $(wc -l <lost) -le 5 ] && ${cannotLogIn} ;;`,
};

for (const [name, habits] of Object.entries(survivable)) {
  test(`IPMI power-cycles into a network boot on a BMC that ${name}`, async (t) => {
    const { driver, read } = bmcThat(t, habits);
    assert.deepEqual(await switchWith(driver, networkCycle, { firmware: "uefi" }), {
      state: "on",
      changed: true,
    });
    assert.equal(read("switches"), "off\non a0 04");
  });
}

const keeps = (flags: string): string =>
  `*bootdev*) echo "${flags}" >flags; echo "Set Boot Device to pxe"; exit ;;`;

for (const [name, habits, error] of [
  [
    "refuses the device, although ipmitool exits with 0",
    '*bootdev*) printf "Set Chassis Boot Parameter 5 failed: Unspecified error\\nClose Session command failed\\n" >&2; exit 0 ;;',
    /Parameter 5 failed: Unspecified error/,
  ],
  ["keeps another device", keeps("a0 08"), /has not kept it/],
  ["clears the valid bit", keeps("20 04"), /has not kept it/],
  ["clears all flags but the device", keeps("00 04"), /has not kept it/],
  ["makes the device persistent", keeps("e0 04"), /every time instead of once/],
  ["drops the EFI bit", keeps("80 04"), /keeps the legacy boot mode/],
] as const) {
  test(`IPMI leaves the machine running on a BMC that ${name}`, async (t) => {
    const { driver, read } = bmcThat(t, habits);
    assert.match((await switchWith(driver, networkCycle, { firmware: "uefi" })).error ?? "", error);
    assert.deepEqual([read("switches"), read("flags")], ["", "00 00"]);
  });
}

test("IPMI does not repeat a login that has never worked", async (t) => {
  const { driver, read } = bmcThat(t, `*) ${cannotLogIn} ;;`);
  assert.match((await switchWith(driver, networkCycle, { cipher: 3 })).error ?? "", /^cannot log in/);
  assert.equal(read("arguments").split("\n").length, 1);
});

test("IPMI does not repeat a wrong login when another cipher suite lacks resources", async (t) => {
  const { driver, read } = bmcThat(t, `*"-C 3 "*) ${noResources} ;; *) ${cannotLogIn} ;;`);
  assert.match((await switchWith(driver, { action: "on" })).error ?? "", /^cannot log in/);
  assert.equal(read("arguments").split("\n").length, 2);
});

test("IPMI replaces a remembered cipher suite that has been disabled", async (t) => {
  const { driver } = bmcThat(t, `*"-C 17 "*) first || ${noResources} ;;`);
  await switchWith(driver, { action: "on" });
  assert.deepEqual(await switchWith(driver, { action: "off" }), { state: "off", changed: true });
});

test("a silent IPMI address gets its hint when the time is up", async (t) => {
  const { driver } = bmcThat(t, "*) exec sleep 60 ;;");
  const { error, hint } = await switchWith(driver, { action: "on" }, { timing: { changeMs: 200 } });
  assert.match(`${error}; ${hint}`, /did not finish.*IPMI over LAN is enabled/);
});

test("an operator's account gets a hint, and works with bmc.privilege", async (t) => {
  const refusal = "Set Session Privilege Level to ADMINISTRATOR failed: Unknown (0x80)";
  const { driver } = bmcThat(t, `*"-L OPERATOR"*) ;; *) echo "${refusal}" >&2; ${cannotLogIn} ;;`);
  assert.match((await switchWith(driver, { action: "off" })).hint ?? "", /set bmc\.privilege/);
  assert.equal((await switchWith(driver, { action: "off" }, { privilege: "operator" })).state, "off");
});

test("the Kg key reaches ipmitool as bytes, and not as an argument", async (t) => {
  const { driver, read } = bmcThat(t, '*) printf "<%s>" "$IPMI_KGKEY" >key ;;');
  const keys = { "50%\\n $(key)": "50%\\n $(key)", "0xFF2d0a0000": "\u00FF-\n", ["41".padEnd(40, "0")]: "A" };
  for (const [kgKey, bytes] of Object.entries(keys)) {
    await switchWith(driver, { action: "on" }, { kgKey });
    assert.equal(read("key"), `<${bytes}>`);
  }
  assert.match(read("arguments"), /^(?:-K -I lanplus [\w .-]+ chassis power status\n?){3}$/);
  assert.match(
    (await switchWith(driver, { action: "on" }, { kgKey: "0x410041" })).hint ?? "",
    /no zero byte/,
  );
});

async function inventoryOf(t: TestContext, driver: IpmiDriver): Promise<BmcInventory> {
  const bmc = { address: "127.0.0.1", user: "admin", password: "qzxjqzxj" };
  const target = { node: nodeOf("n1", "10.77.0.11", []), bmc, firmware: undefined, acceptCertificate: false };
  return (
    (await driver.control({ ...target, signal: t.signal }).inventory?.(["health", "log"])) ?? assert.fail()
  );
}

test("IPMI gives the health by the sensors, and the errors of the event log by the BMC's clock", async (t) => {
  const { driver } = bmcThat(
    t,
    `*"sdr elist") echo "Inlet Temp | 04h | unc |  7.1 | 43 degrees C
Fan 2 | 31h | lcr |  7.1 | 0 RPM
Fan 9 | 39h | ns  |  7.1 | No Reading
PS2 Status | 63h | ok  | 10.2 | Presence detected, Failure detected
CPU1 Error | 60h | ok  |  3.1 | State Deasserted
Drive 0 | a0h | ok  |  7.1 | Drive Present, Predictive Failure Deasserted" ;;
  *"sel info") echo "Entries          : 8" ;;
  *"sel time get") echo "05/10/14 12:00:00 UTC" ;;
  *"sel elist") echo "   1 |  Pre-Init  |0000000012| Processor CPU1 | IERR | Asserted
   2 | 05/10/14 | 09:00:00 UTC | Power Supply PS1 | Failure detected | Asserted
   3 | 05/10/14 | 09:00:07 UTC | Power Supply PS1 | Failure detected | Deasserted
   4 | 05/10/2014 | 10:00:00 | Memory | Correctable ECC | Asserted | CPU 1 DIMM 2
   5 | 05/10/14 | 11:00:00 UTC | Critical Interrupt #0x01 | Software NMI | Asserted
   6 | 05/10/14 | 11:00:00 UTC | Fan Fan 2 | Lower Critical going high | Asserted
   7 | 05/10/14 | 11:00:00 UTC | OEM record df | 040020 | 12616faaaaaa" ;;`,
  );
  const { health, log = [], unratedEvents, errors } = await inventoryOf(t, driver);
  assert.deepEqual(health, {
    state: "critical",
    problems: [
      "Fan 2: 0 RPM is too low",
      "PS2 Status: Failure detected",
      "Inlet Temp: 43 degrees C is too high",
    ],
  });
  assert.deepEqual(
    log.map(({ severity, message, atMs, ended }) => [
      severity,
      message,
      atMs && Math.round((Date.now() - atMs) / 3_600_000),
      ended,
    ]),
    [
      ["warning", "Memory: Correctable ECC, CPU 1 DIMM 2", 2, undefined],
      ["critical", "Power Supply PS1: Failure detected", 3, true],
      ["critical", "Processor CPU1: IERR", undefined, undefined],
    ],
  );
  assert.deepEqual([unratedEvents, errors], [1, { log: "the BMC sent 7 of the 8 entries of its log" }]);
});

test("IPMI does not call a machine healthy without a sensor, and tries no part after a failed login", async (t) => {
  assert.deepEqual(await inventoryOf(t, bmcThat(t, '*"sel info") echo "Entries : 0" ;;').driver), {
    log: [],
    errors: { health: "the BMC has no sensor with a reading" },
  });
  const { driver, read } = bmcThat(t, `*) ${cannotLogIn} ;;`);
  await assert.rejects(inventoryOf(t, driver), /cannot log in/);
  assert.doesNotMatch(read("arguments"), /sdr|sel/);
});

test("IPMI reports a list of sensors that broke off, and a controller is no sensor", async (t) => {
  const healthOf = (sensors: string) =>
    inventoryOf(t, bmcThat(t, `*"sel info") echo "Entries : 0" ;; *"sdr elist") ${sensors} ;;`).driver);
  const { health, errors } = await healthOf(
    'echo "Fan 2 | 31h | lcr | 7.1 | 0 RPM"; echo "Get SDR 0042 command failed: Unspecified error" >&2',
  );
  assert.deepEqual(health?.problems, ["Fan 2: 0 RPM is too low"]);
  assert.match(errors.health ?? "", /some may be missing/);
  assert.deepEqual((await healthOf('echo "BMC | 00h | ok | 6.1 | Dynamic MC @ 20h"')).errors, {
    health: "the BMC has no sensor with a reading",
  });
});

test("IPMI finds the faults whose state does not name them", async (t) => {
  const faulty = [
    "PSU1_FAULT | 10.1 | State Asserted",
    "CPU0_THERMTRIP | 3.1 | State Asserted",
    "Status | 3.2 | Disabled",
    "VBAT | 40.1 | Low",
    "VR Temp | 7.1 | Transition to Non-critical from more severe",
    "Bay 2 | 26.2 | Rebuild Aborted",
  ];
  const healthy = [
    "PSU1_AC_OK | 10.1 | State Asserted",
    "PSU2_FAULT | 10.2 | State Deasserted",
    "OCP Presence | 44.1 | Device Absent",
    "Riser | 16.1 | Disabled",
  ];
  const lines = [...faulty, ...healthy].map((line) => line.replace("|", "| 01h | ok |")).join("\n");
  const { health } = await inventoryOf(t, bmcThat(t, `*"sdr elist") echo "${lines}" ;;`).driver);
  assert.deepEqual(
    health?.problems,
    faulty.map((line) => line.replace(/ \|.*\|/, ":")),
  );
});
