import assert from "node:assert/strict";
import { test } from "node:test";
import { checkSettings } from "../../../../../../server/state/inventory/validate/settings.ts";
import type { Ipv4 } from "../../../../../../server/base/lib/ipv4.ts";
import type { EffectiveSettings } from "../../../../../../server/state/model/settings/settings.ts";
import { render, textOf } from "./network-scene.ts";

const infiniband = {
  ib0: { mode: "connected", mtu: 65_520, addresses: ["10.3.0.11/16"] },
  "ib0.8001": { addresses: ["10.4.0.11/16"] },
  fast: { pci: "0000:3b:00.0", port: 2, addresses: ["dhcp"] },
} as const;
const site = { address: "10.0.1.1" as Ipv4, networks: [] };

test("IPoIB needs no Ethernet settings and nothing in the initrd", () => {
  const files = render({ infiniband });
  assert.deepEqual(checkSettings({ infiniband }, site), []);
  assert.deepEqual([...new Set(files.map(({ place }) => place))], ["root"]);
  const rules = textOf(files, "/etc/udev/rules.d/81-provision-infiniband.rules");
  assert.match(rules, /KERNEL=="ib0", NAME="ib0"\n/);
  // udev adds no newline, and the driver compares the value with one.
  assert.deepEqual(rules.match(/NAME==.*/g), [String.raw`NAME=="ib0", ATTR{mode}=e"connected\n"`]);
  assert.match(rules, /KERNELS=="0000:3b:00.0", ATTR\{dev_port\}=="1", NAME="fast"/);
});

test("systemd-networkd sets the MTU and creates the partition", () => {
  const text = (name: string): string =>
    textOf(render({ infiniband }), `/etc/systemd/network/20-provision-${name}`);
  assert.match(text("ib0.network"), /MTUBytes=65520[^]*IPoIB=ib0.8001\nAddress=10.3.0.11\/16\n$/);
  assert.match(text("ib0.8001.netdev"), /Kind=ipoib\n\n\[IPoIB\]\nPartitionKey=0x8001\nMode=datagram/);
  assert.throws(() => text("ib0.netdev"));
});

test("NetworkManager gets connections of the type infiniband", () => {
  const files = render({ infiniband, network: { renderer: "networkmanager" } });
  const text = (name: string): string =>
    textOf(files, `/etc/NetworkManager/system-connections/provision-${name}.nmconnection`);
  assert.match(text("ib0"), /type=infiniband[^]*\[infiniband\]\ntransport-mode=connected\nmtu=65520\n/);
  assert.match(text("ib0.8001"), /parent=ib0\np-key=32769\n/);
  assert.doesNotMatch(text("ib0"), /ethernet/);
});

test("ifupdown sets the mode first, and creates the partition with its parent", () => {
  const files = render({ infiniband, network: { renderer: "ifupdown" } });
  assert.match(
    textOf(files, "/etc/network/interfaces.d/provision-infiniband"),
    /allow-hotplug ib0\n[^]*pre-up echo connected > \/sys\/class\/net\/ib0\/mode\n.*echo 0x8001 > \/sys\/class\/net\/ib0\/create_child\n/,
  );
});

const invalid: readonly [EffectiveSettings, RegExp][] = [
  [{ infiniband: { ib0: { mtu: 9000 } } }, /largest MTU in datagram mode/],
  [{ infiniband: { fast: {} } }, /does not identify a port/],
  [{ infiniband: { ib0: { port: 2 } } }, /requires pci/],
  [{ infiniband: { "ib0.8001": {} } }, /no InfiniBand interface ib0/],
  [{ infiniband: { ib0: {}, "ib0.1": {} } }, /key from 8001 to ffff/],
  [{ infiniband: { a: { pci: "0000:3b:00.0" }, b: { pci: "0000:3b:00.0", port: 1 } } }, /same port as a/],
  [
    { infiniband: { ib0: {} }, interfaces: { ib0: { pci: "0000:3b:00.0" } } },
    /already used under interfaces/,
  ],
  [{ infiniband: { ib0: { addresses: ["10.3.0.0/16"] } } }, /network or broadcast address/],
];

for (const [settings, error] of invalid) {
  test(`${JSON.stringify(settings)} is rejected`, () => {
    assert.match(
      checkSettings(settings, site)
        .map(({ message }) => message)
        .join("\n"),
      error,
    );
  });
}
