import assert from "node:assert/strict";
import { test } from "node:test";
import { refuseLeavingTestCluster } from "../../../server/cli/commands/nodes/exec-reach.ts";

const headOf = (kind?: string, subnet = "127.0.1.0/24") => ({
  config: "/etc/provision/provision.yaml",
  subnet,
  testCluster: kind && { kind, leftOut: [] },
});
const [near, far] = [[{ name: "n1", ip: "127.0.1.11" }], [{ name: "n2", ip: "203.0.113.11" }]];

test("a remote Vagrant head's nodes must be in its subnet and on a network of this machine", async () => {
  await refuseLeavingTestCluster(headOf("vagrant"), near, true);
  await assert.rejects(
    refuseLeavingTestCluster(headOf("vagrant", "127.0.2.0/24"), near, true),
    /outside its network: n1/,
  );
  await assert.rejects(
    refuseLeavingTestCluster(headOf("vagrant", "203.0.113.0/24"), far, true),
    /outside its network: n2/,
  );
});

test("a simulator's nodes are refused, and those of a production head never", async () => {
  await assert.rejects(refuseLeavingTestCluster(headOf("simulator"), near, true), /that of a simulator/);
  await refuseLeavingTestCluster(headOf(), far, true);
});
