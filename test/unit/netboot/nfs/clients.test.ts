import assert from "node:assert/strict";
import { test } from "node:test";
import { nfsAccessChecks } from "../../../../server/admin/doctor/nfs-checks.ts";
import { formatSubnet, ipv4FromNumber, ipv4ToNumber } from "../../../../server/base/lib/ipv4.ts";
import { coveringSubnets, trackClients } from "../../../../server/netboot/nfs/clients.ts";
import { isOwnFileSystem } from "../../../../server/netboot/nfs/mounts.ts";
import { fc } from "../../../support/general/fast-check.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { FakeNodes } from "../../../support/nfs/nfs-nodes.ts";

test("the covering subnets contain exactly the given addresses", () => {
  fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 0xc0a8_00f0, max: 0xc0a8_0110 }), { maxLength: 100, size: "max" }),
      (numbers) => {
        const covered = coveringSubnets(numbers.map((number) => ipv4FromNumber(number))).flatMap(
          ({ base, bits }) => {
            const size = 2 ** (32 - bits);
            assert.equal(ipv4ToNumber(base) % size, 0);
            return Array.from({ length: size }, (_, offset) => ipv4ToNumber(base) + offset);
          },
        );
        assert.deepEqual(
          covered,
          [...new Set(numbers)].sort((a, b) => a - b),
        );
      },
    ),
  );
});

test("100,000 consecutive addresses need few entries", () => {
  const addresses = Array.from({ length: 100_000 }, (_, index) => ipv4FromNumber(0x0a00_0001 + index));
  assert.ok(coveringSubnets(addresses).length < 32);
});

test("the clients are the head, the nodes in served subnets and the NAT gateways", () => {
  const nodes = new FakeNodes();
  const clients = trackClients(
    configIn("/x", "nfs: { clients: nodes }\nboot: { natAddresses: [10.9.0.254] }"),
    nodes,
  );
  nodes.set(["10.9.0.10", "10.9.0.11", "192.168.0.1"]);
  const first = clients();
  assert.deepEqual(first.subnets.map(formatSubnet), ["10.9.0.1/32", "10.9.0.10/31", "10.9.0.254/32"]);
  nodes.set(["10.9.0.11", "10.9.0.10", "192.168.0.2"]);
  assert.equal(clients(), first, "an equal list causes no reload");
});

test("without nfs.clients the whole subnet is served, and doctor warns", () => {
  const config = configIn("/x");
  assert.deepEqual(trackClients(config, new FakeNodes())().subnets.map(formatSubnet), ["10.9.0.0/24"]);
  assert.deepEqual(
    nfsAccessChecks(config, undefined).map(({ name, state }) => [name, state]),
    [["nfs clients", "warn"]],
  );
  for (const nfs of ["clients: nodes", "backend: none"])
    assert.deepEqual(nfsAccessChecks(configIn("/x", `nfs: { ${nfs} }`), undefined), []);
});

test("doctor warns about a running server that is not confined", () => {
  const part = { name: "nfs", state: "running", detail: "", counters: { unconfined: 1 } } as const;
  assert.equal(nfsAccessChecks(configIn("/x", "nfs: { clients: nodes }"), part)[0]?.name, "nfs confinement");
});

test("only the mount point of a whole file system counts as its own file system", () => {
  const mountinfo = [
    "21 1 8:1 / / rw - ext4 /dev/sda1 rw",
    "22 21 8:2 / /srv/disk rw - ext4 /dev/sda2 rw",
    "23 21 8:1 /var/shared /srv/bind rw - ext4 /dev/sda1 rw",
  ].join("\n");
  assert.deepEqual(
    ["/srv/disk", "/srv/disk/shared", "/srv/bind"].map((path) => isOwnFileSystem(path, mountinfo)),
    [true, false, false],
  );
});
