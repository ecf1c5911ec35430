import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { NodesResponse } from "../../server/state/model/responses/nodes.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { createSwitchedRack } from "../support/network/switched-rack.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { until } from "../support/general/until.ts";

const checkout = join(import.meta.dirname, "../..");

/** Creates a head that has not started, and a machine on its switch with the NIC `nic0`. */
async function scene(t: TestContext) {
  const directory = temporaryDirectory(t);
  const rack = await createSwitchedRack(["machine"]);
  t.after(rack.dispose);
  const machine = rack.client("machine");
  await rack.cable(machine, "nic0", "10.77.0.100/24");
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(() => head.stop("SIGKILL"));
  const macOf = async (host: typeof machine, nic: string) =>
    await rack.sh(host, `cat /sys/class/net/${nic}/address`);
  return {
    rack,
    head,
    machine,
    directory,
    macOf,
    /** Returns arp_ignore, arp_announce and tag of one of the head's interfaces. */
    settingsOf: (nic: string) =>
      rack.sh(rack.head, `cd /proc/sys/net/ipv4/conf/${nic}; cat arp_ignore arp_announce tag | xargs`),
    /** Returns whether a machine with an empty ARP cache reaches the head's HTTP server. */
    isReachable: async () => {
      const script = "ip neighbour flush all; timeout 5 bash -c ': </dev/tcp/10.77.0.1/8080'";
      return (await rack.exec(machine, ["sh", "-c", script], { reject: false })).exitCode === 0;
    },
  };
}

test("a second NIC on the nodes' switch stops replying for the head's address, until uninstall restores it", async (t) => {
  const { rack, head, settingsOf, isReachable } = await scene(t);
  await rack.sh(rack.head, "ip link add elsewhere up type veth peer name far; ip link set far up");
  await head.start();
  await rack.cable(rack.head, "uplink0", "192.168.1.20/24");
  await until("the change", async () => (await settingsOf("uplink0")) === "1 2 115");
  assert.ok(await isReachable());
  assert.deepEqual([await settingsOf("lan0"), await settingsOf("elsewhere")], ["0 0 0", "0 0 0"]);

  await head.stop();
  await rack.sh(rack.head, "echo 1 >/proc/sys/net/ipv4/conf/uplink0/arp_announce");
  const uninstall = async (dryRun: boolean): Promise<string> => {
    const script = `const { restoreArpSettings } = await import("${checkout}/server/admin/install/leftover-arp.ts");
      restoreArpSettings({ root: { isThisMachine: true }, dryRun: ${dryRun}, report: ({ name }) => console.log(name) });`;
    const { stdout } = await rack.exec(rack.head, [process.execPath, "--input-type=module", "-e", script]);
    return `${stdout}: ${await settingsOf("uplink0")}`;
  };
  assert.equal(await uninstall(true), "ARP settings of uplink0: 1 1 115");
  assert.equal(await uninstall(false), "ARP settings of uplink0: 0 1 0");
});

test("the head's uplink gets no lease from the head, which would replace its default route", async (t) => {
  const { rack, head, machine } = await scene(t);
  await rack.cable(rack.head, "uplink0");
  await head.start();
  const request = (host: typeof machine, nic: string) =>
    rack.spawn(host, `busybox udhcpc -i ${nic} -q -f -T 1 -t 100 -s /bin/true`.split(" "), { all: true });
  const uplink = request(rack.head, "uplink0");
  await until("an ignored request", async () =>
    (await head.provision("status", "--json")).stdout.includes("own-nic"),
  );
  assert.match(String((await request(machine, "nic0")).all), /lease of 10\.77\.0\.200 /);
  uplink.kill("SIGKILL");
  assert.doesNotMatch(String((await uplink).all), /lease of/);
});

test("a second NIC that is a bridge gets the settings, and its member does not", async (t) => {
  const { rack, head, settingsOf, isReachable } = await scene(t);
  await rack.cable(rack.head, "member");
  await rack.sh(
    rack.head,
    "ip link add up0 up type bridge; ip link set member master up0; ip address add 192.168.1.20/24 dev up0",
  );
  await head.start();
  await until("the change", async () => (await settingsOf("up0")) === "1 2 115");
  assert.equal(await settingsOf("member"), "0 0 0");
  assert.ok(await isReachable());
});

test("doctor names a second NIC whose settings the head must not change", async (t) => {
  const { rack, head, settingsOf, isReachable } = await scene(t);
  const set = (setting: string) => rack.sh(rack.head, `sysctl -qw net.ipv4.conf.${setting}`);
  const doctorNames = (reason: RegExp) =>
    until(`doctor prints ${reason}`, async () => {
      const { stdout } = await rack.exec(
        rack.head,
        [join(checkout, "scripts/provision"), "doctor", "--json", "--config", head.config],
        { reject: false },
      );
      return stdout.includes("uplink0 is on the same switch as lan0") && reason.test(stdout);
    });
  await rack.cable(rack.head, "uplink0", "10.77.0.5/24");
  await set("uplink0.arp_ignore=3");
  await head.start();
  await doctorNames(/arp_ignore has been set to 3/);
  assert.equal(await settingsOf("uplink0"), "3 0 0");

  await rack.sh(rack.head, "ip route prepend 10.77.0.0/24 dev uplink0");
  for (const setting of ["all.rp_filter=0", "lan0.rp_filter=1", "uplink0.arp_ignore=0"]) await set(setting);
  await doctorNames(/strict rp_filter of lan0/);
  assert.equal(await settingsOf("uplink0"), "0 0 0");

  await set("lan0.rp_filter=2");
  await until("the change", async () => (await settingsOf("uplink0")) === "1 2 115");
  assert.ok(await isReachable());
  await set("uplink0.arp_ignore=0");
  await doctorNames(/arp_ignore has been set to 0/);
});

test("add-node and apply choose no address at which a device replies, and refuse one that is given", async (t) => {
  const { rack, head, machine, directory, macOf } = await scene(t);
  await rack.sh(machine, "for last in 2 3 5 8 50 51; do ip address add 10.77.0.$last/24 dev nic0; done");
  await rack.sh(rack.head, "ip address add 10.77.0.7/24 dev lan0");
  const device = await macOf(machine, "nic0");
  await head.start();
  const run = async (...words: string[]): Promise<string> => {
    const { stdout, stderr, exitCode } = await head.provision(...words);
    assert.equal(exitCode, 0, stderr);
    return stdout + stderr;
  };
  const add = ["add-node", "n[1-2]", "--mac", "52:54:00:77:01:01+"];
  assert.match(await run(...add, "--dry-run"), /10\.77\.0\.4\b[^]*10\.77\.0\.6\b/);
  assert.doesNotMatch(await run(...add), /in use/);
  const file = join(directory, "cluster.yaml");
  writeFileSync(
    file,
    "version: 1\nnodes: { n1: { serial: AAA1 }, n2: { serial: AAA2 }, n3: { serial: AAA3 } }\n",
  );
  await run("apply", file, "--yes");
  const move = ["set-node", "n1", "--ip", "10.77.0.50"];
  assert.ok((await head.provision(...move)).stderr.includes(`in use (10.77.0.50 by ${device})`));
  await run(...move, "--force");
  assert.doesNotMatch(await run("add-node", "n4", "--ip", "10.77.0.51", "--mac", device), /in use/);
  const { nodes } = JSON.parse(await run("list-nodes", "--json")) as NodesResponse;
  assert.deepEqual(
    nodes.map(({ ip }) => ip),
    [50, 6, 9, 51].map((last) => `10.77.0.${last}`),
  );
});

test("the initrd's test lowers the MTU only if the switch drops the frames that TCP sends", async (t) => {
  const { rack, head, machine, directory } = await scene(t);
  await head.start();
  writeFileSync(join(directory, "boot.env"), "PROVISION_URL=http://10.77.0.1:8080/node/1\n");
  const index = await rack.sh(machine, "cat /sys/class/net/nic0/ifindex");
  let runs = 0;
  /** Sets the MTU of the head, of its switch port and of the node's switch port. The node has 9000. */
  async function mtuAfterTest(ofHead: number, headPort: number, nodePort: number) {
    const run = join(directory, `run${(runs += 1)}`);
    mkdirSync(join(run, "systemd/netif/links"), { recursive: true });
    writeFileSync(
      join(run, "systemd/netif/links", index),
      "NETWORK_FILE=/run/systemd/network/10-a.network\n",
    );
    await rack.sh(rack.head, `ip link set lan0 mtu ${ofHead} gso_max_segs 1`);
    await rack.sh(rack.switch, `ip link set eth0 mtu ${headPort}; ip link set pnic0 mtu ${nodePort}`);
    await rack.sh(machine, "ip link set nic0 mtu 9000 gso_max_segs 1");
    const script = join(checkout, "images/common/dracut/96provision/frame-test.sh");
    const env = { PROVISION: directory, RUN: run, PATIENCE_SECONDS: "0" };
    await rack.exec(machine, ["bash", script, "nic0"], { env });
    const files = ["provision/problems/mtu", "systemd/network/10-a.network.d/standard-mtu.conf"]
      .map((file) => join(run, file))
      .filter((file) => existsSync(file));
    const mtu = await rack.sh(machine, "cat /sys/class/net/nic0/mtu");
    return [mtu, ...files.map((file) => readFileSync(file, "utf8"))].join("\n");
  }
  assert.equal(await mtuAfterTest(9000, 9000, 9000), "9000");
  assert.equal(await mtuAfterTest(1500, 1500, 9000), "9000", "TCP adapts to the head's MTU");
  assert.match(
    await mtuAfterTest(9000, 9000, 8990),
    /^1500\nmtu\tnic0\t.*MTU 9000.*switch[^]*^MTUBytes=1500$[^]*^UseMTU=no$/m,
  );
  await head.stop();
  assert.equal(await mtuAfterTest(9000, 9000, 1500), "9000", "a head that is away proves nothing");
});
