import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { serveHead } from "../../../support/head/served-head.ts";
import { healthScene } from "../../../support/nodes/health-scene.ts";

const moved = /the machine's bmc.address would change.*--bmc-moved/s;
const macOf = (number: number): string => `52:54:00:00:00:0${number}`;

/** Returns a head with n1 to n3 at 10.9.0.11 and the following addresses. n1 and n2 have been up, and are off. */
async function rack(t: TestContext, address = "10.16.1.{ip4}") {
  const head = await serveHead(t);
  const { run, core, write } = head;
  await run("add-group", "rack1", "--setting", `bmc.address=${address}`);
  await run("add-node", "n[1-3]", "--mac", `${macOf(1)}+`, "--ip", "10.9.0.11+", "--group", "rack1");
  const nodeOf = (name: string) => core.directory.byName(name);
  for (const name of ["n1", "n2"]) {
    healthScene(core).reboot(name);
    await healthScene(core).report(name);
    core.tracker.record({ kind: "stopping", ...core.tracker.subjectOf(nodeOf(name)), atMs: Date.now() });
  }
  return {
    ...head,
    addresses: (...names: string[]) => names.map((name) => core.powerTargets.bmcOf(nodeOf(name)).address),
    fileWith: async (edit: (text: string) => string) => write("cluster.yaml", edit(await run("export"))),
  };
}

test("a new IP address is refused until the BMC's address is stated or confirmed, and so is its rollback", async (t) => {
  const { run, refuse, addresses, core } = await rack(t);
  assert.match(
    await refuse("set-node", "n[1-3]", "--ip", "10.9.0.12+"),
    /n\[1-2]: .*10.16.1.11 -> 10.16.1.12/,
  );
  assert.match(await refuse("set-node", "n1", "--ip", "10.9.0.21", "--force", "--dry-run"), moved);
  await run("set-node", "n1", "--ip", "10.9.1.11");
  await run("set-node", "n3", "--ip", "10.9.0.23");
  await run("set-node", "n1", "--ip", "10.9.0.21", "--setting", "bmc.address=10.16.1.11");
  const former = String(core.inventory.changeNumber);
  await run("set-node", "n2", "--ip", "10.9.0.22", "--bmc-moved");
  assert.deepEqual(addresses("n1", "n2", "n3"), ["10.16.1.11", "10.16.1.22", "10.16.1.23"]);
  assert.match(await refuse("rollback", former, "--force"), moved);
  await run("rollback", former, "--bmc-moved");
  assert.deepEqual(addresses("n2"), ["10.16.1.12"]);
});

test("a rename is refused only if the address has the name", async (t) => {
  await (await rack(t)).run("set-node", "n1", "--rename", "a1");
  const { refuse } = await rack(t, "{name}-bmc");
  assert.match(await refuse("set-node", "n1", "--rename", "a1"), /n1-bmc -> a1-bmc/);
});

test("other groups only select a setting, and an edit of the setting states the address", async (t) => {
  const { run, refuse, addresses } = await rack(t);
  await run("add-group", "rack2", "--setting", "bmc.address=10.16.2.{ip4}");
  await run("set-group", "compute", "--group", "rack1");
  assert.match(await refuse("set-node", "n1", "--group", "rack2"), moved);
  await run("set-node", "n1", "--group", "compute,rack2");
  assert.match(await refuse("set-group", "compute", "--no-group"), moved);
  assert.match(await refuse("remove-group", "compute", "--force"), moved);
  await run("rename-group", "rack1", "first");
  await run("set-group", "first", "--setting", "bmc.address=10.17.1.{ip4}");
  assert.deepEqual(addresses("n1", "n2"), ["10.17.1.11", "10.17.1.12"]);
  await run("remove-group", "compute", "--force", "--bmc-moved");
  assert.deepEqual(addresses("n1"), ["10.16.2.11"]);
});

test("a plan names the hazard, and apply refuses it", async (t) => {
  const { run, refuse, fileWith, addresses } = await rack(t);
  const file = await fileWith((text) => text.replace("10.9.0.11", "10.9.0.12"));
  assert.match(await run("apply", file, "--dry-run"), /requires --bmc-moved: n\[1-2]/);
  assert.match(await refuse("apply", file, "--yes", "--force"), moved);
  await run("apply", file, "--bmc-moved");
  assert.deepEqual(addresses("n1"), ["10.16.1.12"]);
});

test("an exchange of machines is refused although each name keeps its address, and a replacement is not", async (t) => {
  const { run, refuse, write } = await rack(t);
  for (const number of [1, 2])
    await run("set-node", `n${number}`, "--setting", `bmc.address=10.16.5.${number}`);
  assert.match(await refuse("set-node", "n[1-2]", "--mac", `${macOf(2)},${macOf(1)}`), moved);
  const file = write(
    "swap.yaml",
    `version: 1\nnodes:\n  n1: {macs: [${macOf(2)}]}\n  n2: {macs: [${macOf(1)}]}\n`,
  );
  assert.match(await refuse("apply", file, "--merge"), moved);
  await run("set-node", "n1", "--mac", macOf(9));
});

test("the head remembers the address of a machine that was removed, or that left its group", async (t) => {
  const { run, refuse } = await rack(t);
  await run("remove-node", "n1");
  const add = (name: string, mac: number, ip: string) =>
    ["add-node", name, "--mac", macOf(mac), "--ip", ip, "--group", "rack1"] as const;
  assert.match(await refuse(...add("n1", 1, "10.9.0.21")), moved);
  assert.match(await refuse(...add("n9", 9, "10.9.0.11")), /10.16.1.11 of the former n1/);
  assert.match(await refuse("set-node", "n3", "--ip", "10.9.0.11"), /10.16.1.11 of the former n1/);
  await run(...add("n1", 9, "10.9.0.11"), "--dry-run");
  await run(...add("n1", 1, "10.9.0.11"));

  await run("set-node", "n2", "--no-group", "--ip", "10.9.0.22");
  assert.match(await refuse("set-node", "n2", "--group", "rack1"), moved);
  assert.match(await refuse(...add("n9", 9, "10.9.0.12")), /10.16.1.12 of the former n2/);
});

test("a program switches neither of two nodes whose own addresses are equal", async (t) => {
  const { run, core } = await rack(t);
  await run("set-group", "rack1", "--setting", "bmc.driver=command", "--setting", "bmc.command=pdu");
  await run("set-node", "n3", "--ip", "10.9.1.11");
  const { nodes } = await core.useCases.power.change({ range: "n3", action: "off" }, "test");
  assert.equal(nodes[0].error, "the same BMC is set for n1");
});

test("the removal of a stated address does not state the derived one", async (t) => {
  const { run, refuse, fileWith } = await rack(t);
  const file = await fileWith((text) => text.replace("10.9.0.11", "10.9.0.21"));
  await run("set-node", "n1", "--ip", "10.9.0.21", "--setting", "bmc.address=10.16.1.11");
  assert.match(await refuse("apply", file, "--yes"), moved);
  assert.match(await refuse("set-node", "n1", "--unset", "bmc.address"), moved);
  await run("set-node", "n1", "--ip", "10.9.0.11", "--unset", "bmc.address");

  await run("add-group", "old", "--group", "rack1");
  await run("set-node", "n2", "--group", "old");
  await run("set-group", "old", "--setting", "bmc.address=10.16.2.{ip4}");
  assert.match(await refuse("set-group", "old", "--unset", "bmc.address"), moved);
});

test("a spare machine keeps its BMC address when it replaces another, which does too", async (t) => {
  const { run, refuse, addresses } = await rack(t);
  await run("remove-node", "n2");
  assert.match(await refuse("set-node", "n1", "--mac", macOf(2)), /10.16.1.12 -> 10.16.1.11/);
  await run("set-node", "n1", "--mac", macOf(2), "--setting", "bmc.address=10.16.1.12");
  const add = (mac: number, ip: string) => [
    "add-node",
    "n2",
    "--mac",
    macOf(mac),
    "--ip",
    ip,
    "--group",
    "rack1",
  ];
  assert.match(await refuse(...add(1, "10.9.0.12")), /10.16.1.11 -> 10.16.1.12/);
  assert.match(await refuse("set-node", "n3", "--ip", "10.9.1.11"), /10.16.1.11 of the former n1/);
  await run(...add(1, "10.9.0.12"), "--setting", "bmc.address=10.16.1.11");
  assert.deepEqual(addresses("n1", "n2"), ["10.16.1.12", "10.16.1.11"]);
});

test("an exchange in steps through an unused MAC address is refused for each machine", async (t) => {
  const { run, refuse } = await rack(t);
  await run("set-node", "n1", "--mac", macOf(9));
  assert.match(await refuse("set-node", "n2", "--mac", macOf(1)), /10.16.1.11 -> 10.16.1.12/);
  await run("set-node", "n2", "--mac", macOf(1), "--bmc-moved");
  assert.match(await refuse("set-node", "n1", "--mac", macOf(2)), /10.16.1.12 -> 10.16.1.11/);
  await run("set-node", "n1", "--mac", macOf(2), "--bmc-moved");
  // No machine has booted with the unused address, so it has no BMC.
  await run("set-node", "n3", "--mac", macOf(9));
  await run("remove-node", "n2");
  assert.match(await refuse("set-node", "n1", "--mac", macOf(1)), /10.16.1.12 -> 10.16.1.11/);
});

test("a replaced machine keeps its BMC address while its new node has none", async (t) => {
  const { run, refuse } = await rack(t);
  await run("set-node", "n1", "--mac", macOf(9));
  await run("add-node", "spare", "--mac", macOf(1), "--ip", "10.9.0.19");
  assert.match(await refuse("set-node", "spare", "--group", "rack1"), /10.16.1.11 -> 10.16.1.19/);
});

test("a machine returns to its node, and a NIC moves, without a confirmation", async (t) => {
  const { run, core } = await rack(t);
  const former = String(core.inventory.changeNumber);
  await run("set-node", "n1", "--mac", macOf(9));
  await run("set-node", "n2", "--mac", macOf(2), "--mac", macOf(1), "--dry-run");
  await run("rollback", former);
  assert.deepEqual(core.directory.byName("n1").macs, [macOf(1)]);
});

test("the address of a BMC that has moved with its machine is free for a new node", async (t) => {
  const { run, addresses } = await rack(t);
  await run("remove-node", "n2");
  await run("set-node", "n1", "--mac", macOf(2), "--bmc-moved");
  await run("add-node", "n9", "--mac", macOf(9), "--ip", "10.9.0.12", "--group", "rack1");
  assert.deepEqual(addresses("n1", "n9"), ["10.16.1.11", "10.16.1.12"]);
});

test("bmc.address counts up over a range, but not in a group", async (t) => {
  const { run, refuse, addresses, write } = await rack(t);
  await run("set-node", "n[1-3]", "--ip", "10.9.0.41+", "--setting", "bmc.address=10.16.1.11+");
  await run("add-node", "a[1-2]", "--setting", "bmc.address=10.16.2.1+");
  const entry = "{ip: 10.9.3.1+, settings: {bmc: {address: 10.16.3.1+}}}";
  await run("apply", write("b.yaml", `version: 1\nnodes:\n  b[1-2]: ${entry}\n`), "--merge");
  assert.deepEqual(addresses("n1", "n3", "a2", "b2"), ["10.16.1.11", "10.16.1.13", "10.16.2.2", "10.16.3.2"]);
  assert.match(
    await refuse("set-group", "rack1", "--setting", "bmc.address=10.16.1.1+"),
    /cannot count up in a group/,
  );
  assert.match(await refuse("set-node", "n[1-3]", "--setting", "bmc.address=255.255.255.254+"), /runs out/);
  assert.match(await refuse("set-node", "n1", "--setting", "bmc.address=bmc1+"), /"bmc1\+" is not/);
});

test("bmc.address also counts up inside a URL, and before a port", async (t) => {
  const { run, refuse, core } = await rack(t);
  for (const form of ["https://#", "https://#:8443/redfish/v1", "#:624"]) {
    await run("set-node", "n[1-3]", "--setting", `bmc.address=${form.replace("#", "10.16.1.11+")}`);
    assert.equal(core.directory.byName("n3").settings.bmc.address, form.replace("#", "10.16.1.13"));
  }
  assert.match(await refuse("set-node", "n1", "--setting", "bmc.address=10.16.1.11+:x"), /is not an address/);
});
