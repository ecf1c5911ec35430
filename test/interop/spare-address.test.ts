import assert from "node:assert/strict";
import { test } from "node:test";
import { Administrator } from "../support/everyday-campaign/administrator.ts";
import { namespaceSite } from "../support/everyday-campaign/namespace-site.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

const [address, spareAddress] = ["10.77.0.11", "10.77.0.12"];

test("a spare boots with the address of a node that has died", timeLimit(600), async (t) => {
  const site = await namespaceSite(t);
  const admin = new Administrator(site, temporaryDirectory(t), (line) => t.diagnostic(line));
  const [first, spare] = site.machines.filter(({ label }) => label === "c" || label === "d");
  await site.startHead();
  admin.update(first, { name: "n1", ip: address, life: 0 });
  admin.update(spare, { name: "spare", ip: spareAddress, life: 0 });
  await admin.applyClusterFile();
  await first.switchPower("on");
  // The head records a node's address when the node joins the cluster.
  await until("n1 has joined", () => first.log.some((line) => line.includes("the cluster has")));
  admin.update(first, { name: "spare", ip: spareAddress });
  admin.update(spare, { name: "n1", ip: address });
  await admin.applyClusterFile();
  assert.equal((await admin.json("show-node", "spare")).nodes[0].runningIp, address);

  await first.switchPower("off");
  await spare.switchPower("on");
  await until("the spare has booted", async () => (await spare.sh("true")) !== undefined);
  assert.match(await spare.sh("ip -4 -o address show eth0"), / 10\.77\.0\.11\//);
});
