import { test } from "node:test";
import { createMachines, formPair } from "../support/pair-machines.ts";
import { until } from "../support/until.ts";

test("a standby that has never been active separates the management network", async (t) => {
  const machines = await createMachines(
    t,
    "nfs: { backend: none }\nmanagement: { interface: bmcs, address: 10.16.0.1, subnet: 10.16.0.0/24 }",
  );
  const { head1, head2 } = machines;
  for (const head of [head1, head2])
    await head.exec("sh", "-ec", "ip link add bmcs type bridge; ip link set bmcs up");
  await formPair(machines);
  const hasRule = async (): Promise<boolean> =>
    /iifname "eth0" oifname "bmcs" .*drop/.test((await head2.exec("nft", "list", "ruleset")).stdout);
  await until("the table on the standby", hasRule);
  await head2.exec("nft", "flush", "ruleset");
  await until("the table to return", hasRule);
  await head1.run("head", "handover");
  await until("the table on the new active head", hasRule);
});
