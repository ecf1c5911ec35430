import assert from "node:assert/strict";
import { test } from "node:test";
import { type Firewall, readFirewalld, readUfw } from "../../../../server/admin/doctor/firewalls.ts";
import { parseIpv4 } from "../../../../server/base/lib/ipv4.ts";

const from = parseIpv4("10.77.0.1");
assert.ok(from !== undefined);
const nfs = { port: 2049, protocol: "tcp", device: "br0", from } as const;
const dhcp = { port: 67, protocol: "udp", device: "br0" } as const;

/** The rules are as ufw 0.36 prints them, with shorter columns. */
async function ufwWith(rule: string): Promise<Firewall> {
  const status = `Status: active\nDefault: deny (incoming), allow (outgoing), deny (routed)\n\n${rule}\n`;
  const firewall = await readUfw(() => Promise.resolve(status));
  assert.ok(firewall);
  return firewall;
}

test("a rule of ufw counts only for its destination, protocol and source port", async () => {
  for (const [rule, accepts] of [
    ["224.0.0.18  ALLOW IN  Anywhere  ", false],
    ["192.0.2.1 2049  ALLOW IN  Anywhere  ", false],
    ["Anywhere  ALLOW IN  10.77.0.0/24 53  ", false],
    ["Anywhere  ALLOW IN  10.77.0.0/24/udp  ", false],
    ["137,138/udp (Samba)  ALLOW IN  Anywhere  ", false],
    ["2049 (v6)  ALLOW IN  Anywhere (v6)  ", false],
    ["Anywhere/tcp on br0  ALLOW IN  Anywhere/tcp  ", true],
    ["10.77.0.1/tcp  ALLOW IN  10.77.0.0/24/tcp  ", true],
    ["10.77.0.0/24 2049/tcp on br0  ALLOW IN  Anywhere  (log) # for the nodes", true],
    ["111,2049/tcp (NFS server)  ALLOW IN  10.0.0.0/8  ", true],
  ] as const)
    assert.equal((await ufwWith(rule)).accepts(nfs), accepts, rule);
});

test("a route of ufw for one service or another subnet does not give the nodes NAT", async () => {
  for (const [rule, forwards] of [
    ["172.17.0.2 80/tcp  ALLOW FWD  Anywhere  ", false],
    ["Anywhere  ALLOW FWD  172.17.0.0/16  ", false],
    ["Anywhere  ALLOW FWD  10.77.0.0/24  # nodes on the rack", true],
    ["Anywhere on eth0  ALLOW FWD  Anywhere on br0  ", true],
  ] as const)
    assert.equal((await ufwWith(rule)).forwards("br0", from), forwards, rule);
});

test("firewalld's commands open the zone that has the nodes' subnet as its source", async () => {
  const zone = (name: string, sources: string): string =>
    `${name} (active)\n  target: default\n  interfaces: \n  sources: ${sources}\n  services: \n  ports: \n\n`;
  const firewall = await readFirewalld((flag) =>
    Promise.resolve(
      flag === "--get-default-zone" ? "public" : zone("internal", "10.0.0.0/8") + zone("public", ""),
    ),
  );
  assert.ok(firewall);
  const start = "firewall-cmd --permanent";
  const end = `${start} --zone=internal --add-port=2049/tcp && firewall-cmd --reload`;
  assert.equal(
    firewall.openCommand("br0", [dhcp, nfs]),
    `${start} --zone=public --add-port=67/udp && ${end}`,
  );
  assert.equal(
    firewall.trustCommand("br0", false, [dhcp, nfs]),
    `${start} --zone=trusted --change-interface=br0 && ${end}`,
  );
});
