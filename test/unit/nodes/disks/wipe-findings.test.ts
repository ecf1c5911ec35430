import assert from "node:assert/strict";
import { test } from "node:test";
import { serveHead } from "../../../support/head/served-head.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";

test("status and why show a wipe request until it expires, and why then explains its end", async (t) => {
  const { run, refuse, core } = await serveHead(t);
  await run("add-node", "n1", "--mac", "52:54:00:00:00:01");
  const disks = [{ name: "sda", bytes: 2e12, rotational: true, serial: "ZR4410" }];
  healthScene(core).reboot("n1");
  await healthScene(core).report("n1", { hardware: { ...hardwareWith(), disks } });
  assert.match(await run("wipe-disks", "n1", "--disk", "sda", "--yes"), /expires .* within a day/);
  const status = async () => JSON.parse(await run("status", "--json")).pendingWipes;
  assert.deepEqual(await status(), ["n1"]);
  assert.match(await run("status"), /^wipe at next boot:? +n1$/m);
  assert.match(await run("why", "n1"), /a boot in the next .* wipes these disks: ZR4410[^]*n1 --cancel/);

  const { id } = core.directory.byName("n1");
  await core.wipeOrders.order(id, { id: "1", disks, nowMs: Date.now() - 25 * 3_600_000 });
  assert.equal(await status(), undefined);
  assert.match(await run("why", "n1"), /the request to wipe ZR4410 has expired/);
  assert.doesNotMatch(await run("show-node", "n1"), /wipe at next boot/);
  assert.match(await refuse("wipe-disks", "n1", "--cancel"), /no disk wipe is pending/);
});
