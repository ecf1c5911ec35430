import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pinnedNode, provisionCommand } from "../../server/paths.ts";
import { createHeadProcess, type HeadProcess } from "../support/head/head-process.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import { createRack, type Rack, type RackHost } from "../support/network/netns.ts";
import { leaseByUdhcpc } from "../support/dhcp/udhcpc.ts";
import { until } from "../support/general/until.ts";

const directory = mkdtempSync(join(tmpdir(), "provision-test-"));
const bmcMac = "52:54:00:16:00:11";
let rack: Rack;
let head: HeadProcess;
let node: RackHost;
let bmc: RackHost;

const sh = async (host: RackHost, script: string): Promise<string> =>
  (await rack.exec(host, ["sh", "-ec", script])).stdout;
const succeeds = async (host: RackHost, script: string): Promise<boolean> =>
  (await rack.exec(host, ["sh", "-ec", script], { reject: false })).exitCode === 0;
const pings = (host: RackHost, address: string): Promise<boolean> =>
  succeeds(host, `busybox ping -c 1 -W 1 ${address}`);
const read = (path: string) => readFromHead(join(directory, "api.sock"), `/api/v1/${path}`);
const part = async (name: string) => (await read("status")).parts.find((each) => each.name === name);

before(async () => {
  rack = await createRack({
    networks: [
      { name: "br0", address: "10.77.0.1/24" },
      { name: "bmcs", address: "10.16.0.1/24" },
    ],
    clients: [
      { name: "node", address: "10.77.0.11/24" },
      { name: "bmc", address: "10.16.0.11/24", network: "bmcs", mac: bmcMac },
      { name: "unknown", network: "bmcs" },
    ],
  });
  [node, bmc] = [rack.client("node"), rack.client("bmc")];
  await sh(rack.head, "echo 1 >/proc/sys/net/ipv4/ip_forward");
  await sh(node, "ip route add default via 10.77.0.1");
  await sh(bmc, "ip route add default via 10.16.0.1");
  head = createHeadProcess(rack, directory, {
    nfsBackend: "none",
    networkServices: { dns: true, nat: true, ntp: true },
    management: {
      interface: "bmcs",
      address: "10.16.0.1",
      subnet: "10.16.0.0/24",
      pool: "10.16.0.200-10.16.0.250",
    },
  });
  assert.ok(await pings(node, "10.16.0.11"), "without the head, the machine routes between the networks");
  await head.start();
  const settings = ["--setting", `bmc.mac=${bmcMac}`, "--setting", "bmc.address=10.16.0.11"];
  const added = await head.provision("add-node", "n1", "--mac", node.mac, "--ip", "10.77.0.11", ...settings);
  assert.equal(added.exitCode, 0, added.stderr);
});

after(async () => {
  await rack.dispose();
  rmSync(directory, { recursive: true, force: true });
});

test("a BMC gets its address, names and the time, and nothing to boot", async () => {
  const script = join(directory, "print");
  writeFileSync(
    script,
    '#!/bin/sh\n[ "$1" != bound ] || echo "$ip|$dns|$ntpsrv|$router|$boot_file$bootfile$tftp"\n',
    { mode: 0o755 },
  );
  const pxe = "-V PXEClient:Arch:00000:UNDI:002001 -x 0x5d:0000 -O bootfile -O tftp";
  assert.equal(
    await sh(bmc, `busybox udhcpc -i eth0 -nqf -t 30 -T 1 ${pxe} -s ${script}`),
    "10.16.0.11|10.16.0.1|10.16.0.1||",
  );
  assert.equal(await sh(bmc, "dig @10.16.0.1 +short +time=20 n1-bmc.cluster.lan"), "10.16.0.11");
  assert.equal(await sh(node, "dig @10.77.0.1 +short +time=20 -x 10.16.0.11"), "n1-bmc.cluster.lan.");
  const probe = join(import.meta.dirname, "../../server/network-services/ntp/probe.ts");
  const asksTime = `process.exit(await (await import("${probe}")).servesTime("10.16.0.1", 20000) ? 0 : 1)`;
  await rack.exec(bmc, [pinnedNode, "--input-type=module", "-e", asksTime]);
});

test("an unknown BMC gets an address of the management pool and is listed apart from the machines", async () => {
  assert.equal(await leaseByUdhcpc(rack, "unknown"), "10.16.0.200");
  const { machines, bmcs } = JSON.parse((await head.provision("list-discovered", "--json")).stdout);
  assert.deepEqual(machines, []);
  assert.deepEqual(
    bmcs.map(({ mac, network, ip }) => [mac, network, ip]),
    [[rack.client("unknown").mac, "management", "10.16.0.200"]],
  );
});

test("the networks cannot reach each other, and the ports of NFS and the API are closed to BMCs", async () => {
  // These stand in for the kernel's NFS server and an API on 0.0.0.0, which listen on every interface.
  const listen =
    'for (const port of [2049, 8000]) http.createServer((q, r) => r.end()).listen(port, "0.0.0.0")';
  rack.spawn(rack.head, [pinnedNode, "-e", listen], { stdio: "ignore" });
  const fetches = (host: RackHost, place: string, seconds = 1) =>
    succeeds(host, `curl --silent --noproxy '*' --max-time ${seconds} http://${place}/`);
  await until("the other port to respond", () => fetches(bmc, "10.16.0.1:8000", 20));
  assert.ok(await fetches(node, "10.77.0.1:2049", 20));
  const reached = await Promise.all([
    pings(node, "10.16.0.11"),
    pings(node, "10.16.0.1"),
    pings(bmc, "10.77.0.11"),
    fetches(bmc, "10.16.0.1:2049"),
    fetches(bmc, "10.77.0.1:8000"),
  ]);
  assert.deepEqual(reached, [false, false, false, false, false]);
  const apiPort = new URL((await read("status")).api.url).port;
  assert.match(
    await sh(rack.head, "nft list table inet provision_management"),
    new RegExp(`tcp dport.* ${apiPort}\\b`),
  );
  await until("the head to reach the BMC", () => pings(rack.head, "10.16.0.11"));
});

test("doctor warns about a BMC address that nothing serves, and a reservation in the pool is refused", async () => {
  const add = (address: string) =>
    head.provision(
      "add-node",
      "n2",
      "--setting",
      "bmc.mac=52:54:00:16:00:12",
      "--setting",
      `bmc.address=${address}`,
    );
  assert.match((await add("10.16.0.201")).stderr, /10\.16\.0\.201 is in the DHCP pool/);
  assert.equal((await add("10.17.0.12")).exitCode, 0);
  const { stdout } = await rack.exec(
    rack.head,
    [provisionCommand, "--config", head.config, "doctor", "--json"],
    { reject: false },
  );
  const checks = JSON.parse(stdout).checks;
  assert.match(checks.find(({ name }) => name === "bmc addresses").detail, /the BMCs of n2,/);
  assert.equal(checks.find(({ name }) => name === "management").detail, "10.16.0.0/24 on bmcs");
});

test("the head finds the device that has an address before a BMC gets it", async () => {
  const module = join(import.meta.dirname, "../../server/nodes/bmc/responder.ts");
  const script = `const find = (await import("${module}")).responderFinder({
      interface: "br0", management: { interface: "gone", subnet: { base: "10.18.0.0", bits: 24 } } });
    const results = process.argv.slice(1).map((address) => find(address).catch((error) => error.message));
    console.log(JSON.stringify(await Promise.all(results)))`;
  await sh(bmc, "ip address add 10.19.0.5/32 dev lo");
  await sh(rack.head, "ip route add 10.19.0.0/24 via 10.16.0.11");
  const addresses = ["10.16.0.11", "10.16.0.12", "10.19.0.5", "10.19.0.6", "10.77.0.1", "10.18.0.5"];
  const { stdout } = await rack.exec(rack.head, [
    pinnedNode,
    "--input-type=module",
    "-e",
    script,
    ...addresses,
  ]);
  assert.deepEqual(JSON.parse(stdout), [
    { mac: bmcMac },
    null,
    {},
    null,
    "it is an address of the head",
    "the management interface gone is down",
  ]);
});

test("losing one interface leaves the other served", async () => {
  await sh(rack.head, "ip address del 10.16.0.1/24 dev bmcs");
  await until("the loss to be noticed", async () => (await part("management-dhcp")).state === "failed");
  assert.equal(await leaseByUdhcpc(rack, "node"), "10.77.0.11");
  await sh(rack.head, "ip address add 10.16.0.1/24 dev bmcs; ip address del 10.77.0.1/24 dev br0");
  await until("the other loss to be noticed", async () => (await part("dhcp")).state === "failed");
  assert.equal(await leaseByUdhcpc(rack, "bmc"), "10.16.0.11");
  await sh(rack.head, "ip address add 10.77.0.1/24 dev br0");
});

test("the table returns after a flush, outlasts the head, and is removed with the key", async () => {
  const hasTable = async () => (await sh(rack.head, "nft list tables")).includes("provision_management");
  await sh(rack.head, "nft flush ruleset");
  await until("the table to return", hasTable);
  await head.stop();
  assert.equal(await pings(node, "10.16.0.11"), false);
  writeFileSync(head.config, readFileSync(head.config, "utf8").replace(/^management:\n(?: .*\n)+/m, ""));
  await head.start();
  assert.equal(await hasTable(), false);
  const { items } = await read("leases");
  assert.deepEqual(items.map(({ ip }) => ip).toSorted(), ["10.16.0.11", "10.16.0.200", "10.77.0.11"]);
});
