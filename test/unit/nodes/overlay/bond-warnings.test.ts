import assert from "node:assert/strict";
import { test } from "node:test";
import { offlineHead } from "../../../support/head/offline-head.ts";

test("a bond that cannot get the boot NIC, because that is boot0, gets a warning", async (t) => {
  const { run } = offlineHead(t);
  await run("add-node", "n1", "--mac", "02:00:00:00:00:01", "--group", "compute");
  const warningsOf = async (...settings) => {
    const flags = settings.flatMap((setting) => ["--setting", setting]);
    return (await run("set-group", "compute", "--dry-run", ...flags)).stderr;
  };
  const [bond, mtu] = ["bonds.bond0.ports=onboard/1-2", "interfaces.boot0.mtu=9000"];
  assert.match(await warningsOf(bond, mtu), /cannot be a member of the bond bond0; .* \(n1\)/);
  assert.doesNotMatch(await warningsOf(bond), /boot0/);
  assert.doesNotMatch(await warningsOf("bonds.bond0.ports=boot0,onboard/2"), /boot0/);
  assert.doesNotMatch(await warningsOf(bond, mtu, "bonds.bond0.addresses=10.2.0.{ip4}/24"), /boot0/);
});
