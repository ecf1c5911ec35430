import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { macTableOf } from "../../server/nodes/discovery/mac-table.ts";
import { readSwitch, recordSwitch } from "../../server/nodes/discovery/snmp.ts";
import { collectHeadFiles } from "../../server/state/store/backups/collect.ts";
import { sitePlaces } from "../../server/state/store/head-files.ts";
import { discoveryScene, macOf } from "../support/inventory/discovery-scene.ts";
import { hardwareWith, healthScene } from "../support/nodes/health-scene.ts";
import { freeUdpPort, snmpSecrets, startSwitch } from "../support/hardware/snmp-switch.ts";
import { replaySwitch } from "../support/hardware/snmprec.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const never = new AbortController().signal;
const impatient = { responseMs: 100, totalMs: 60_000, rows: 1000 };

function secretsFile(t: TestContext, text: string): string {
  const file = join(temporaryDirectory(t), "snmp.yaml");
  writeFileSync(file, text, { mode: 0o600 });
  return file;
}

/** Returns a head with the switch sw1, and a function that gives the switch a new table. */
async function sceneWithSwitch(t: TestContext) {
  const [udpPort, credentials] = [await freeUdpPort(), secretsFile(t, snmpSecrets.v2c)];
  const scene = await discoveryScene(
    t,
    `switches: { sw1: { address: 127.0.0.1, port: ${udpPort}, credentials: ${credentials} } }\n`,
  );
  let stop: (() => Promise<unknown>) | undefined;
  const plug = async (ports: Record<string, number[]>, moreRows: string[] = []): Promise<void> => {
    await stop?.();
    const entries = Object.entries(ports).map(([name, numbers]) => [name, numbers.map(macOf)]);
    stop = await startSwitch(t, undefined, { udpPort, ports: Object.fromEntries(entries), moreRows });
  };
  return { ...scene, plug, credentials };
}

test("a wrong secret, a missing table and a damaged file each get a reason that quotes no secret", async (t) => {
  const port = await freeUdpPort();
  await startSwitch(t, undefined, {
    udpPort: port,
    table: "cisco",
    ports: { "Gi1/0/1": [macOf(1)], "\u001B[2J": [] },
  });
  const read = (text: string, more = {}, limits?: object) =>
    readSwitch({ address: "127.0.0.1", port, credentials: secretsFile(t, text), ...more }, never, limits);
  assert.deepEqual((await read(snmpSecrets.v2c, { vlans: [10] })).ports, [
    { name: "Gi1/0/1", aliases: ["GigabitEthernet1/0/1"], macs: new Set([macOf(1)]) },
    { name: "?[2J", aliases: ["?[2J"], macs: new Set() },
  ]);
  const fails = (promise: Promise<unknown>, pattern: RegExp) =>
    assert.rejects(promise, ({ message }) => pattern.test(message) && !/s3cret|c0mm/.test(message));
  await fails(read(snmpSecrets.v2c), /shows no MAC table; allow access to BRIDGE-MIB, or set vlans/);
  await fails(read("community: other-s3cret", {}, impatient), /does not respond; check .* community/);
  await fails(read(snmpSecrets.v3.replace("auth-s3cret", "other-s3cret")), /rejects the credentials/);
  await fails(read(snmpSecrets.v3.replace("head", "anna")), /rejects the credentials \(Unknown User Name\)/);
  await fails(
    read(snmpSecrets.v3, {}, { ...impatient, responseMs: 20_000, rows: 1 }),
    /exceeds the limit of 1 rows/,
  );
  await fails(
    read(snmpSecrets.v2c, { vlans: [1002] }, { ...impatient, responseMs: 1000 }),
    /does not respond for VLAN 1002; check that this VLAN exists/,
  );
  await fails(read(`${snmpSecrets.v3}privacy: DES`), /has no valid privacy; see provision help discover/);
  await fails(read('community: "s3cret'), /must be YAML with the key community/);
  await fails(read("user: head\nauthPassword: s3cret"), /has no valid authPassword of at least 8 characters/);
});

test("one missing VLAN leaves the others readable, and a recording gives the same table as the switch", async (t) => {
  const port = await freeUdpPort();
  await startSwitch(t, undefined, { udpPort: port, table: "cisco", ports: { "Gi1/0/1": [macOf(1)] } });
  const target = { address: "127.0.0.1", port, credentials: secretsFile(t, snmpSecrets.v2c), vlans: [10] };
  const table = await readSwitch({ ...target, vlans: [1002, 10] }, never, { ...impatient, responseMs: 1000 });
  assert.deepEqual([table.ports[0].macs, table.silentVlans], [new Set([macOf(1)]), [1002]]);
  const files = await recordSwitch("sw1", target, never);
  assert.deepEqual([...files.keys()], ["sw1.snmprec", "sw1@10.snmprec"]);
  assert.deepEqual(macTableOf(replaySwitch(files)).ports, table.ports);
});

test("a machine on an aggregate belongs to the member port of its plan, and one on an unknown port gets a reason", async (t) => {
  const { core, run, wait, discover, plug } = await sceneWithSwitch(t);
  await run("add-node", "n1", "--relay-port", "sw1/Gi1/0/1");
  await run("add-node", "n[2-3]", "--relay-port", "sw1/Gi1/0/2+", "--mac", `${macOf(2)}+`);
  await plug({ "Gi1/0/1": [], "Gi1/0/2": [], "Gi1/0/3": [], "Gi1/0/4": [], Po1: [1], Po2: [2], Po3: [3] }, [
    ...[10_105, 10_106, 10_107].map((index) => `2.2.1.3.${index} integer 161`),
    "31.1.2.1.3.10105.10101 integer 1",
    "31.1.2.1.3.10106.10104 integer 1",
    "17.7.1.2.2.1.2.10.82.84.0.0.0.9 integer 999",
  ]);
  for (const number of [1, 9]) wait(number);
  assert.deepEqual(await discover({ apply: true }), [
    `n1: mac ${macOf(1)}, found by switch port sw1/Gi1/0/1`,
    `${macOf(9)}! the switch sw1 has it on the port number 999, which the head cannot match to an interface; identify it by serial number or MAC address`,
  ]);
  const cablings = await core.useCases.discovery.cabling(core.directory.nodes());
  assert.deepEqual(
    cablings.map(({ seen, isMiscabled, error }) => [...seen, isMiscabled, error]),
    [
      ["sw1/Po1", false, undefined],
      ["sw1/Po2", true, undefined],
      ["sw1/Po3", false, "the node is on sw1/Po3, whose member ports the switch does not report"],
    ],
  );
});

test("a slow switch and one that sends garbage end with an error", async (t) => {
  await using socket = createSocket("udp4").bind(0, "127.0.0.1");
  await once(socket, "listening");
  socket.on("message", (bytes, { port }) => socket.send(bytes.subarray(0, 12), port, "127.0.0.1"));
  const target = {
    address: "127.0.0.1",
    port: socket.address().port,
    credentials: secretsFile(t, snmpSecrets.v2c),
  };
  await assert.rejects(readSwitch(target, never, impatient), /does not respond/);
  await assert.rejects(
    readSwitch(target, never, { ...impatient, responseMs: 60_000, totalMs: 200 }),
    /too slow/,
  );
});

test("uplinks, shared ports, unknown ports and a machine that two rules claim match nothing", async (t) => {
  const { run, wait, learn, discover, plug, macsOf } = await sceneWithSwitch(t);
  const ports = ["GigabitEthernet1/0/1", "2", "Gi1/0/3", "Gi1/0/4", "Gi1/0/5", "Gi9/9", "1"];
  await run("add-node", "n[1-7]", "--relay-port", ports.map((port) => `sw1/${port}`).join());
  await run("add-node", "listed", "--serial", "AAA1");
  await plug({
    "Gi1/0/1": [1, 41],
    "Gi1/0/2": [2],
    "Gi1/0/3": [3, 42, 43, 44, 45],
    "Gi1/0/4": [4, 5],
    "Gi1/0/5": [6],
    "Te1/1/1": [],
  });
  for (const number of [1, 2, 3, 4, 5]) wait(number);
  wait(6, "AAA1");
  await learn();
  const lines = await discover({ apply: true, range: "all" });
  const expected = [
    /^n1: mac .*:01, found by switch port sw1\/Gi1\/0\/1$/,
    /^n2: mac .*:02, found by switch port sw1\/Gi1\/0\/2$/,
    /^n3! sw1\/Gi1\/0\/3 has 5 MAC addresses, so it is an uplink/,
    /^n6! sw1 has no such port; its ports have names such as Gi1\/0\/1.* set switches\.sw1\.vlans$/,
    /^n7! sw1 has several ports 1, such as Gi1\/0\/1 and Te1\/1\/1/,
    /^listed! .*:06 matches more than one node: listed by serial number AAA1, n5 by switch port sw1\/Gi1\/0\/5$/,
    /^n4! several machines match it/,
    /^n5! .*:06 matches more than one node/,
  ];
  assert.equal(lines.length, expected.length, lines.join("\n"));
  for (const [index, pattern] of expected.entries()) assert.match(lines[index], pattern);
  assert.deepEqual(["n3", "n4", "n5", "n6", "n7", "listed"].flatMap(macsOf), []);
});

test("a new machine on a node's port takes over only with --replace, and the cabling is compared with the plan", async (t) => {
  const { core, run, wait, discover, plug, macsOf } = await sceneWithSwitch(t);
  await run(
    "add-node",
    "n[1-3]",
    "--relay-port",
    "sw1/Gi1/0/1+",
    "--mac",
    `${macOf(1)}+`,
    "--serial",
    "AAA1,BBB2,CCC3",
  );
  await plug({ "Gi1/0/1": [9], "Gi1/0/2": [3], "Gi1/0/3": [2] });
  wait(9, "NEW9");
  assert.match(
    (await discover({ apply: true })).join(),
    /^n1! .* run provision discover n1 --replace --apply$/,
  );
  assert.match(
    await run("discover", "n1", "--replace", "--apply"),
    /replaces 52:54:00:00:00:01, serial number AAA1\nidentified: n1/,
  );
  assert.deepEqual([macsOf("n1"), core.directory.byName("n1").serial], [[macOf(9)], "NEW9"]);

  // The switch has forgotten the quiet machines.
  await plug({ "Gi1/0/1": [], "Gi1/0/2": [], "Gi1/0/3": [] });
  const nodes = await core.useCases.discovery.cabling(core.directory.nodes().slice(0, 2));
  assert.deepEqual(nodes, [
    { name: "n1", planned: "sw1/Gi1/0/1", seen: ["sw1/Gi1/0/1"], isMiscabled: false },
    { name: "n2", planned: "sw1/Gi1/0/2", seen: ["sw1/Gi1/0/3"], isMiscabled: true },
  ]);

  await run("set-node", "n3", "--relay-port", "sw1/Gi9/0/9");
  for (const name of ["n1", "n2", "n3"]) await healthScene(core).report(name, { hardware: hardwareWith() });
  const { findings, unchecked } = await core.useCases.rackCheck.check({ range: "all" });
  assert.deepEqual(findings, [
    { node: "n2", serial: "BBB2", check: "cabling", found: "sw1/Gi1/0/3", expected: "sw1/Gi1/0/2" },
  ]);
  const skipped = unchecked.filter(({ check }) => check === "cabling");
  assert.match(
    skipped.map(({ nodes: names, reason }) => `${names.join()}: ${reason}`).join("\n"),
    /^n3: sw1 has no such port.*$/,
  );
});

test("the secrets are in a backup, and a file that every user can read is refused", async (t) => {
  const { core, run, wait, discover, plug, credentials } = await sceneWithSwitch(t);
  const { files } = await collectHeadFiles(core.config, sitePlaces(core.config, []));
  assert.ok(files.some(({ content }) => content !== undefined && readFileSync(credentials).equals(content)));
  await run("add-node", "n1", "--relay-port", "sw1/Gi1/0/1");
  await plug({ "Gi1/0/1": [1] });
  wait(1);
  assert.match((await discover()).join(), /^n1: mac/);
  chmodSync(credentials, 0o644);
  assert.match(
    (await discover()).join(),
    /^n1! cannot read the switch sw1 \(127\.0\.0\.1\): .* is accessible to every user/,
  );
});
