import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { createMachines, formPair, nodeNames } from "../support/standby/pair-machines.ts";
import { until } from "../support/general/until.ts";

test("three commands turn a running head into a pair, and commands work on either head", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2, witness } = machines;
  await formPair(machines);

  const status = await witness.run("head", "status");
  assert.match(status, /^head1 +head +10\.77\.0\.2 +active +yes/m);
  assert.match(status, /^head2 +head +10\.77\.0\.3 +standby +yes/m);
  assert.match(status, /^witness +witness +10\.77\.0\.4 +running +yes/m);
  assert.deepEqual(
    readdirSync(witness.file("state/heads")).filter((name) => name.endsWith(".key")),
    ["member.key"],
  );

  // The lowest free address is not one of the members'.
  assert.match(await head2.run("add-node", "n2", "--mac", "52:54:00:00:00:02"), /10\.77\.0\.5\b/);
  assert.equal(await head1.run("head", "handover"), "handed over from head1 to head2");
  assert.deepEqual(await nodeNames(head1), ["n1", "n2"]);
  assert.match((await head2.exec("ip", "-br", "address")).stdout, /10\.77\.0\.1\//);
  assert.doesNotMatch((await head1.exec("ip", "-br", "address")).stdout, /10\.77\.0\.1\//);

  // Every write waits for the disk of etcd's leader, so that must not stay on the standby.
  const keys = `${head2.root}/state/heads/member`;
  const curl = ["curl", "-sk", "--cert", `${keys}.crt`, "--key", `${keys}.key`, "--data", "{}"];
  await until("the active head to lead etcd", async () => {
    const { stdout } = await head2.exec(...curl, "https://10.77.0.3:7379/v3/maintenance/status");
    const { header, leader } = JSON.parse(stdout);
    return leader === header.member_id;
  });
});
