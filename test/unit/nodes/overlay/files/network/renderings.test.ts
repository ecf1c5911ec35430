import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { descriptions, listing, render, renderers, sixPorts, textOf } from "./network-scene.ts";

describe("a node's network", () => {
  for (const [name, settings] of Object.entries(descriptions)) {
    for (const renderer of renderers) {
      it(`${name} for ${renderer} is what it was`, () => {
        const files = render({ ...settings, network: { renderer } });
        // What the initrd has is the same for all.
        const text = listing(files.filter(({ place }) => renderer === "networkd" || place === "root"));
        const file = join(import.meta.dirname, "golden", `${name.replaceAll(" ", "-")}.${renderer}`);
        if (process.env["UPDATE_GOLDEN"] === "1") writeFileSync(file, text);
        assert.equal(text, readFileSync(file, "utf8"));
      });
    }
  }

  it("needs no file where nothing is described", () => {
    for (const renderer of renderers) assert.deepEqual(render({ network: { renderer } }), []);
  });

  it("has every option in each rendering", () => {
    for (const settings of Object.values(descriptions)) {
      for (const [name, bond] of Object.entries(settings.bonds ?? {})) {
        const rules = (renderer: (typeof renderers)[number]): string => {
          const files = render({ ...settings, network: { renderer } });
          return files.find(({ path }) => path.endsWith(".rules"))?.text ?? "";
        };
        const interfaces = textOf(
          render({ ...settings, network: { renderer: "ifupdown" } }),
          "/etc/network/interfaces",
        );
        const keyfile = textOf(
          render({ ...settings, network: { renderer: "networkmanager" } }),
          `/etc/NetworkManager/system-connections/provision-${name}.nmconnection`,
        );
        for (const option of Object.keys(bond.options ?? {})) {
          assert.match(interfaces, new RegExp(`bond-${option} |bonding/${option}$`, "m"), option);
          assert.ok(
            new RegExp(`^${option}=`, "m").test(keyfile) ||
              rules("networkmanager").includes(`bonding/${option}`),
            option,
          );
        }
      }
    }
  });

  it("watches its ports and asks the head where nothing is said", () => {
    const netdev = (options?: Record<string, string | number>): string =>
      textOf(
        render({
          interfaces: sixPorts,
          bonds: { b: { ports: ["zn1"], ...(options === undefined ? {} : { options }) } },
        }),
        "/provision/network/20-provision-b.netdev",
      );
    assert.match(netdev(), /^Mode=active-backup\nMIIMonitorSec=100ms$/m);
    assert.match(netdev({ arp_interval: 250 }), /^ARPIntervalSec=250ms\nARPIPTargets=10\.0\.1\.1$/m);
    assert.doesNotMatch(netdev({ arp_interval: 250 }), /MIIMonitor/);
    assert.match(netdev({ miimon: 50 }), /^MIIMonitorSec=50ms$/m);
  });

  it("has the MTU that DHCP says where none is described, and never on a bridge", () => {
    const files = render({
      interfaces: {
        zn1: { card: "znyx", port: 1, addresses: ["dhcp"] },
        zn2: { card: "znyx", port: 2, addresses: ["dhcp"], mtu: 9000 },
        zn3: { card: "znyx", port: 3 },
      },
      bridges: { br0: { ports: ["zn3"], addresses: ["dhcp"] } },
    });
    const taking = files.filter(({ text }) => /^UseMTU=yes$/m.test(text)).map(({ path }) => path);
    assert.deepEqual(taking, [
      "/provision/network/20-provision-zn1.network",
      "/provision/network/root-zn1.conf",
    ]);
  });

  it("takes nothing that would be more than one word or lead elsewhere", () => {
    const files = render({
      interfaces: {
        "../../etc/passwd": { mac: "52:54:00:00:00:01" },
        "a b": { mac: "52:54:00:00:00:01" },
        lo: { mac: "52:54:00:00:00:01" },
        waytoolongforlinux: { mac: "52:54:00:00:00:01" },
        zn1: { card: "znyx; reboot", port: 1 },
        zn2: {
          mac: "52:54:00:00:00:02",
          addresses: ["10.0.0.1/24\nDHCP=yes"],
          routes: [{ to: "default", via: "$(id)" }],
        },
      },
      bonds: { bond0: { ports: ["zn2"], options: { miimon: "100\nMode=broadcast", nonsense: "1" } } },
    });
    assert.deepEqual(
      files.map(({ path }) => path),
      [
        "/provision/network/plan",
        "/provision/network/20-provision-zn2.network",
        "/provision/network/20-provision-bond0.netdev",
        "/provision/network/20-provision-bond0.network",
        "/provision/network/root-bond0.conf",
      ],
    );
    assert.doesNotMatch(listing(files), /reboot|\$\(id\)|broadcast|nonsense|DHCP=yes/);
  });
});

describe("what carries the root", () => {
  const stacks = (settings: Parameters<typeof render>[0]): string[] =>
    [...textOf(render(settings), "/provision/network/plan").matchAll(/^stack (.*)$/gm)].map(
      (match) => match[1] ?? "",
    );

  it("is what the port that booted is a part of", () => {
    assert.deepEqual(
      stacks({
        interfaces: sixPorts,
        bonds: { front: { ports: ["lan1", "lan2"] }, back: { ports: ["zn1", "zn2"] } },
        bridges: { br0: { ports: ["back", "zn3"] } },
      }),
      [
        "lan1 front lan1 lan2 front",
        "lan2 front lan1 lan2 front",
        "zn1 br0 zn1 zn2 zn3 back br0",
        "zn2 br0 zn1 zn2 zn3 back br0",
        "zn3 br0 zn1 zn2 zn3 back br0",
        "zn4 zn4 zn4",
      ],
    );
  });

  it("is a VLAN on it where it is to have no address itself; without any the port boots alone", () => {
    const interfaces = {
      zn1: { card: "znyx", port: 1 },
      zn2: { card: "znyx", port: 2, addresses: ["none"] },
    };
    assert.deepEqual(
      stacks({
        interfaces,
        bonds: { bond0: { ports: ["zn1"], addresses: ["none"] } },
        vlans: { v5: { parent: "bond0", id: 5 }, v6: { parent: "bond0", id: 6, addresses: ["10.6.0.1/24"] } },
      }),
      ["zn1 v6 zn1 bond0 v5 v6"],
    );
    assert.deepEqual(stacks({ interfaces }), ["zn1 zn1 zn1"]);
  });

  it("is found although the description goes in circles", () => {
    assert.deepEqual(
      stacks({
        interfaces: { a: { mac: "52:54:00:00:00:01" } },
        bridges: { br0: { ports: ["a", "v"] } },
        vlans: { v: { parent: "br0", id: 2 } },
      }),
      ["a br0 a v br0"],
    );
  });
});
