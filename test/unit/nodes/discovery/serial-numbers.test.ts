import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { splitSerial } from "../../../../server/netboot/boot/boot-urls.ts";
import { unknownMachineChecks } from "../../../../server/netboot/boot/doctor.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { readSerial } from "../../../../server/state/model/serial-number.ts";
import { awaitsSerial } from "../../../../server/state/model/unknown-machines.ts";
import { discoveryScene, macOf } from "../../../support/inventory/discovery-scene.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const uuid = "4c4c4544-0000-1000-8000-000000000001";

test("a serial number ignores case and spaces, and a placeholder is none", () => {
  assert.equal(readSerial(" VMware-56 4d 1a ").value, "VMWARE-564D1A");
  assert.equal(readSerial("/7xk4q93/CN7016/").value, "/7XK4Q93/CN7016/");
  for (const text of ["1234", "123456A", "S1234567", "1234568"]) assert.equal(readSerial(text).value, text);
  const placeholders = [
    "To Be Filled By O.E.M.",
    "Default string",
    "System Serial Number",
    "0123456789",
    "123456789",
    "123456789012",
    "01234567890123456789AB",
    "SSN12345678901234567",
    "MB-1234567890",
    "Not Specified",
    "0000000",
    "....",
    "N/A",
  ];
  for (const text of placeholders) assert.match(readSerial(text).error, /is a placeholder/, text);
  for (const text of ["", "A,B", "A\u001B[2J", "7".repeat(65), "1.23457E+11"])
    assert.equal(readSerial(text).value, undefined, text);
  assert.deepEqual(
    ["a", "a?serial=A%20B", "a?serial=5%"].map((path) => splitSerial(path).serial),
    [undefined, "A B", "5%"],
  );
});

test("the inventory refuses a placeholder and a duplicate, and lets nodes swap serial numbers", async (t) => {
  const { run, refuse } = await discoveryScene(t);
  await run("add-node", "n[1-2]", "--serial", "aaa1,BBB2");
  assert.match(
    await refuse("add-node", "n3", "--serial", "Default string"),
    /--serial: "Default string" is a placeholder/,
  );
  assert.match(
    await refuse("add-node", "n3", "--serial", "AAA 1"),
    /serial number AAA1 of n3 is already used by n1/,
  );
  await run("set-node", "n[1-2]", "--serial", "BBB2,AAA1");
  await run("set-node", "n2", "--no-serial");
  assert.match(await run("export"), /n1:\n +ip: .*\n +serial: BBB2\n +n2:\n +ip: .*$/m);
});

test("a listed machine becomes its node, and a cluster file keeps the MAC address while it names that machine", async (t) => {
  const { run, write, wait, learn, macsOf } = await discoveryScene(t);
  const apply = (name: string, serial: string) =>
    run("apply", write("c.yaml", `version: 1\nnodes: { ${name}: { serial: ${serial} } }`), "--yes");
  await apply("n1", "AAA1");
  assert.match(wait(1), /^#!ipxe\n#.*\nchain .*\?serial=/, "the first script asks without a delay");
  assert.match(wait(1, "aaa1"), /is in the inventory[^]*\nsleep 2\n/);
  await learn();
  assert.match(wait(1, "aaa1"), /n1 is booting/);
  await apply("login", "AAA1");
  assert.deepEqual(macsOf("login"), [macOf(1)]);
  await apply("login", "BBB2");
  assert.deepEqual(macsOf("login"), []);
});

test("with unknownMachines set to 'serial', a listed machine becomes its node, and any other starts its disk", async (t) => {
  const { run, wait, learn, core } = await discoveryScene(t, "unknownMachines: serial");
  assert.equal(awaitsSerial(core.directory), false);
  await run("add-node", "n1", "--serial", "AAA1");
  assert.equal(awaitsSerial(core.directory), true);
  assert.match(wait(2), /\?serial=/);
  for (const serial of ["PC1", ""]) assert.match(wait(2, serial), /^sanboot /m);
  assert.match(wait(1, "AAA1"), /is in the inventory/);
  await learn();
  assert.match(wait(1, "AAA1"), /n1 is booting/);
  assert.equal(awaitsSerial(core.directory), false);
});

test("doctor recommends that value to a proxyDHCP head, unless its configuration has chosen one", (t) => {
  const directory = temporaryDirectory(t);
  const hints = (extra: string): string => {
    const file = join(directory, "provision.yaml");
    const text = `interface: eth9\naddress: 10.9.0.1\nsubnet: 10.9.0.0/24\n${extra}\n`;
    writeFileSync(file, text);
    return unknownMachineChecks({ config: parseConfig(text, file) })
      .map(({ hint }) => hint)
      .join();
  };
  assert.match(hints("dhcp: { mode: proxy }\n# unknownMachines: wait"), /^set unknownMachines to serial/);
  assert.equal(hints("dhcp: { mode: proxy }\nunknownMachines: wait"), "");
  assert.equal(hints("pool: 10.9.0.200-10.9.0.250"), "");
});

test("duplicates, placeholders and unlisted machines match nothing, and each gets a reason", async (t) => {
  const { run, wait, learn, macsOf, discover, findings } = await discoveryScene(t);
  await run("add-node", "n1", "--serial", "AAA1");
  for (const [index, serial] of [
    "AAA1",
    "AAA1",
    "To Be Filled By O.E.M.",
    "ZZZ9",
    undefined,
    "\u001B[2J<b>",
  ].entries())
    wait(index + 1, serial);
  await learn();
  assert.deepEqual(macsOf("n1"), []);
  const lines = await discover({ apply: true, replace: true });
  assert.match(
    lines[0],
    /^n1! several machines match it: .*:01 by serial number AAA1, .*:02 by serial number AAA1/,
  );
  assert.deepEqual(lines.slice(1), [
    `${macOf(3)}! its serial number "To Be Filled By O.E.M." is a placeholder, not the serial number of one machine`,
    `${macOf(4)}! no node has its serial number ZZZ9`,
    `${macOf(5)}! it has reported no serial number, which needs a running iPXE or GRUB`,
    `${macOf(6)}! its serial number "?[2J<b>" is not a serial number of up to 64 ASCII characters without commas`,
  ]);
  assert.match(await findings("n1"), /several machines match it/);
  assert.match(await findings(macOf(3)), /is a placeholder/);
});

test("a report counts only from the address of a machine that has started a network boot", async (t) => {
  const { core, run, wait, learn, macsOf } = await discoveryScene(t);
  await run("add-node", "n1", "--serial", "AAA1");
  wait(1);
  for (const mac of [macOf(1), macOf(2), macOf(2)])
    core.bootScripts.beginBoot({ mac }, "10.9.0.77", {
      dialect: "ipxe",
      via: "http",
      family: "ipv4",
      serial: "AAA1",
    });
  await learn();
  assert.deepEqual(macsOf("n1"), []);
});

test("a node that has had a machine gets another only from an administrator, and an enrolled one not at all", async (t) => {
  const { core, run, write, wait, learn, macsOf, discover } = await discoveryScene(t);
  await run("add-node", "n1", "--serial", "AAA1");
  wait(1, "AAA1", uuid);
  await learn();
  wait(2, "AAA1", uuid);
  await learn();
  assert.deepEqual(macsOf("n1"), [macOf(1)]);
  await discover({ apply: true });
  assert.deepEqual(macsOf("n1"), [macOf(1), macOf(2)], "the UUID shows that this is a second NIC");

  wait(3, "AAA1");
  await learn();
  assert.match(
    (await discover({ apply: true })).join(),
    /names another machine; to accept it, run provision discover n1 --replace --apply/,
  );
  await core.identities.enrol([[core.directory.byName("n1"), "a".repeat(64)]]);
  assert.match((await discover({ apply: true, replace: true })).join(), /has an enrolled TPM/);
  await core.bootedNodes.add(core.directory.byName("n1"));
  await run("rollback", "1", "--yes");
  assert.deepEqual(macsOf("n1"), [macOf(1), macOf(2)], "a rollback keeps the machine of a first boot");
  await core.identities.enrol([[core.directory.byName("n1"), undefined]]);
  await run("apply", write("c.yaml", "version: 1\nnodes: { n1: { serial: BBB2 } }"), "--merge");
  wait(4, "BBB2");
  await learn();
  assert.deepEqual(macsOf("n1"), [], "the node has run before");
  await discover({ apply: true });
  assert.deepEqual(macsOf("n1"), [macOf(4)]);
});

test("a match that cannot be stored is stored at the machine's next report", async (t) => {
  const { core, run, wait, learn, macsOf } = await discoveryScene(t);
  await run("add-node", "n1", "--serial", "AAA1");
  t.mock.method(core.nodeStore, "apply", () => Promise.reject(new Error("disk full")), { times: 1 });
  wait(1, "AAA1");
  await assert.rejects(learn(), /disk full/);
  assert.match(wait(1, "AAA1"), /\nsleep 2\n/);
  await learn();
  assert.deepEqual(macsOf("n1"), [macOf(1)]);
});
