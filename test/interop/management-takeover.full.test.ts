import assert from "node:assert/strict";
import { test } from "node:test";
import { createMachines, formPair, type Machine } from "../support/standby/pair-machines.ts";
import { until } from "../support/general/until.ts";

test("the management network is separated on both heads, and moves with a takeover", async (t) => {
  const machines = await createMachines(
    t,
    `nfs: { backend: none }
networkServices: { dns: true }
management: { interface: bmcs, address: 10.16.0.1, subnet: 10.16.0.0/24, pool: 10.16.0.200-10.16.0.250 }`,
  );
  // The witness's machine also plays the BMCs.
  const { rack, head1, head2, witness: bmc } = machines;
  const sh = async (machine: Machine, script: string): Promise<string> => {
    const { stdout, stderr, exitCode } = await machine.exec("sh", "-ec", script);
    assert.equal(exitCode, 0, `${script}\n${stdout}\n${stderr}`);
    return stdout + stderr;
  };
  await rack.exec(rack.head, ["ip", "link", "add", "name", "br1", "up", "type", "bridge"]);
  for (const machine of [head1, head2, bmc]) {
    const peer = `peer name bmcs netns ${rack.client(machine.name).namespace}`;
    const cable = `ip link add name to-${machine.name} up master br1 type veth ${peer}`;
    await rack.exec(rack.head, cable.split(" "));
    await sh(machine, "ip link set bmcs up");
  }
  const [known, unknown, later] = ["52:54:00:16:00:11", "52:54:00:16:00:21", "52:54:00:16:00:22"];
  await head1.run("set-node", "n1", "--setting", `bmc.mac=${known}`, "--setting", "bmc.address=10.16.0.11");
  await formPair(machines);

  const hasRule = async (): Promise<boolean> =>
    /iifname "eth0" oifname "bmcs" .*drop/.test((await head2.exec("nft", "list", "ruleset")).stdout);
  await until("the table on the standby", hasRule);
  await head2.exec("nft", "flush", "ruleset");
  await until("the table to return", hasRule);

  const lease = async (mac: string): Promise<string | undefined> => {
    const script = `ip link set bmcs address ${mac}; busybox udhcpc -i bmcs -nqf -t 90 -T 1 -s /bin/true`;
    return /lease of ([\d.]+) obtained from 10\.16\.0\.1,/.exec(await sh(bmc, script))?.[1];
  };
  const hasAddress = async (head: Machine): Promise<boolean> =>
    (await sh(head, "ip address show dev bmcs")).includes("10.16.0.1/");
  const knowsName = async (): Promise<boolean> =>
    (await bmc.exec("dig", "@10.16.0.1", "+short", "n1-bmc.cluster.lan")).stdout === "10.16.0.11";
  assert.deepEqual([await lease(unknown), await lease(known)], ["10.16.0.200", "10.16.0.11"]);
  await sh(bmc, "ip address add 10.16.0.11/24 dev bmcs");
  await until("the name of the BMC", knowsName);
  assert.deepEqual([await hasAddress(head1), await hasAddress(head2)], [true, false]);

  await head1.stop("SIGKILL");
  await until("the address to move", async () => (await hasAddress(head2)) && !(await hasAddress(head1)));
  await until("the new active head to know the name", knowsName);
  assert.deepEqual(
    [await lease(later), await lease(unknown), await lease(known)],
    ["10.16.0.201", "10.16.0.200", "10.16.0.11"],
  );
  assert.ok(await hasRule());
});
