import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { exportsOf, rootFileMount, sharedMount } from "../../../../server/netboot/nfs/exports.ts";
import { ganeshaConfig } from "../../../../server/netboot/nfs/ganesha-config.ts";
import { kernelPlan } from "../../../../server/netboot/nfs/kernel-plan.ts";

const network = {
  version: 1,
  interface: "eth1",
  address: "10.0.1.1",
  subnet: "10.0.1.0/24",
  pool: "10.0.1.100-10.0.1.200",
};
const configWith = (nfs: object) => parseConfig(JSON.stringify({ ...network, nfs }), "head.yaml");

test("the default lease is long, leaves the grace periods short, and shortens the nodes' request timeout", () => {
  const exports = exportsOf(configWith({}));
  assert.match(ganeshaConfig(exports, [], "/state"), /Grace_Period = 20;\s+Lease_Lifetime = 120;/);
  assert.match(kernelPlan(exports).startThreads.args.join(" "), / -G 10 -L 120 /);
  for (const { options } of [sharedMount(exports), rootFileMount(exports, "/images/root")])
    assert.deepEqual(options.match(/(?:timeo|retrans)=\d+/g), ["timeo=16", "retrans=2"]);
});

test("a lease that Ganesha would refuse, or that is shorter than its grace period, is an error", () => {
  for (const leaseSeconds of [19, 121])
    assert.throws(() => configWith({ leaseSeconds }), { name: "AppError" });
});
