import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { splitLeaseStore } from "../../../../server/network-services/management/dhcp.ts";
import { checkConfig } from "../../../../server/state/config/check.ts";
import { option, optionOf } from "../../../../server/state/dhcp-options/option-table.ts";
import { LeaseLog } from "../../../../server/state/store/leases/lease-log.ts";
import { ask, networkOf, Scene, select } from "../../../support/dhcp/dhcp-scene.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const subnet = { base: "10.16.0.0", bits: 24 };

const leaseOf = (ip: string) => ({
  ip,
  client: "mac:52:54:00:00:00:01",
  mac: "52:54:00:00:00:01",
  state: "bound",
  startedAtMs: 1,
  expiresAtMs: 2,
});

test("a server that rewrites the lease file keeps the leases of the other, even if that has not started", async (t) => {
  const directory = temporaryDirectory(t);
  const run = async (use: (stores) => Promise<unknown>) => {
    const log = new LeaseLog(directory, silentLog);
    await use(splitLeaseStore(log, subnet));
    await log.close();
  };
  const save = (store, ...ips: string[]) => store.saveLeases(ips.map(leaseOf), ips.map(leaseOf));
  await run(({ nodes, management }) =>
    Promise.all([save(nodes, "10.77.0.11"), save(management, "10.16.0.11")]),
  );
  await run(({ nodes }) => save(nodes, "10.77.0.11", "10.77.0.12"));
  await run(async ({ nodes, management }) => {
    const addresses = async (store) => (await store.loadLeases()).map(({ ip }) => ip);
    assert.deepEqual(await addresses(nodes), ["10.77.0.11", "10.77.0.12"]);
    assert.deepEqual(await addresses(management), ["10.16.0.11"]);
  });
});

/** Returns how many of 20 clients with this vendor class get an address. Their MAC addresses start with `prefix`. */
function served(scene: Scene, prefix: string, vendorClass: string): number {
  return Array.from({ length: 20 }, (_, index) => {
    const client = {
      mac: `${prefix}:00:00:${10 + index}`,
      options: [optionOf(option.vendorClass, vendorClass)],
    };
    const address = scene.send(ask("DISCOVER", client)).wire?.yiaddr;
    return address !== undefined && scene.send(select(client, address)).type === "ACK";
  }).filter(Boolean).length;
}

test("unknown BMCs get at most half of the nodes' pool, and keep what they have", () => {
  const networks = [
    networkOf("10.77.0.0/24", "eth0", { pools: [{ from: "10.77.0.200", to: "10.77.0.209" }] }),
  ];
  const pxe = "PXEClient:Arch:00000:UNDI:002001";
  const plain = new Scene({ networks });
  assert.deepEqual([served(plain, "52:54:01", "iDRAC"), served(plain, "52:54:02", pxe)], [5, 5]);
  assert.equal(served(plain, "52:54:01", "iDRAC"), 5);
  assert.equal(served(new Scene({ networks }), "52:54:01", "udhcp 1.30.1"), 10);
  const managed = new Scene({ networks, management: { subnet } });
  assert.deepEqual([served(managed, "52:54:01", "udhcp 1.30.1"), served(managed, "52:54:02", pxe)], [5, 5]);
});

test("a management network must not share the nodes' interface or addresses", () => {
  const { issues } = checkConfig({
    interface: "eth1",
    address: "10.0.1.1",
    subnet: "10.0.1.0/24",
    pool: "10.0.1.200-10.0.1.250",
    management: { interface: "eth1", address: "10.0.2.1", subnet: "10.0.0.0/16", pool: "10.0.2.1-10.0.2.9" },
  });
  assert.deepEqual(
    issues.map(({ path, message }) => `${path.join(".")}: ${message}`),
    [
      "management.pool: the pool contains the head's own address 10.0.2.1",
      "management.interface: must differ from the nodes' interface; use another NIC or a VLAN",
      "management.subnet: 10.0.0.0/16 overlaps 10.0.1.0/24",
    ],
  );
});
