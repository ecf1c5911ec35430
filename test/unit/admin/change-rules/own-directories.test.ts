import assert from "node:assert/strict";
import { test } from "node:test";
import { serveHead } from "../../../support/head/served-head.ts";
import { healthScene } from "../../../support/nodes/health-scene.ts";

/** n1 and n2 have the setting, and have booted unless `hasBooted` is false. */
async function rack(t, setting, hasBooted = true) {
  const head = await serveHead(t);
  await head.run(
    "add-node",
    "n[1-2]",
    "--mac",
    "52:54:00:00:00:01+",
    "--ip",
    "10.9.0.11+",
    "--group",
    "compute",
  );
  await head.run("set-group", "compute", "--setting", setting);
  for (const name of hasBooted ? ["n1", "n2"] : []) healthScene(head.core).report(name);
  const warnings = async (...words) => JSON.parse(await head.run(...words, "--json")).warnings ?? [];
  return { ...head, warnings };
}

const byName = "mounts./state.source=nas:/state/{name}";

test("names that are shifted one command at a time give no machine another's directory", async (t) => {
  const { run, refuse, warnings } = await rack(t, byName);
  assert.deepEqual(await warnings("set-node", "n2", "--rename", "n3"), [
    "n3: the machine gets another directory at its next boot, so move its data (nas:/state/n2 -> nas:/state/n3)",
  ]);
  assert.match(
    await refuse("set-node", "n1", "--rename", "n2"),
    /nas:\/state\/n2 of the former n2[^]*add --force/,
  );
  assert.match((await warnings("set-node", "n1", "--rename", "n2", "--dry-run")).join(), /must be forced/);
  assert.deepEqual(await warnings("set-node", "n3", "--rename", "n2"), []);
  await run("remove-node", "n2", "--force");
  assert.match(await refuse("set-node", "n1", "--rename", "n2"), /directory of another one/);
});

test("a link and a number of the address select a directory too", async (t) => {
  const linked = await rack(t, "files./var/lib/app.link=/shared/app/{name}");
  assert.match(await linked.refuse("set-node", "n[1-2]", "--rename", "n[2-3]"), /\/shared\/app\/n2 of/);
  const numbered = await rack(t, "mounts./state.source=nas:/state/{ip4}");
  assert.match(await numbered.refuse("set-node", "n[1-2]", "--ip", "10.9.0.12+"), /nas:\/state\/12 of/);
  assert.doesNotMatch(
    (await numbered.warnings("set-node", "n[1-2]", "--rename", "n[2-3]")).join(),
    /directory/,
  );
});

test("machines that have never run may shift, and a new machine may replace a removed one", async (t) => {
  const fresh = await rack(t, byName, false);
  assert.doesNotMatch((await fresh.warnings("set-node", "n[1-2]", "--rename", "n[2-3]")).join(), /directory/);
  const { run, warnings } = await rack(t, byName);
  await run("remove-node", "n2", "--force");
  assert.deepEqual(await warnings("add-node", "n2", "--mac", "52:54:00:00:00:09", "--group", "compute"), []);
});

test("a name is free if its machine has never run, or had no such directory under it", async (t) => {
  const fresh = await rack(t, byName, false);
  healthScene(fresh.core).report("n1");
  await fresh.run("remove-node", "n2");
  await fresh.run("set-node", "n1", "--rename", "n2");
  const { run } = await rack(t, "variables.rack=1");
  await run("set-node", "n2", "--rename", "login");
  await run("set-group", "compute", "--setting", byName);
  await run("set-node", "n1", "--rename", "n2");
});

test("a spare without data of its own may replace a removed machine, but not one that stays", async (t) => {
  const { run, refuse, warnings, core } = await rack(t, byName);
  await run("add-node", "spare", "--mac", "52:54:00:00:00:09");
  healthScene(core).report("spare");
  const swap = ["set-node", "spare", "--rename", "n2", "--group", "compute"];
  await run("set-node", "n2", "--rename", "n3");
  assert.match(await refuse(...swap), /directory of another one/);
  await run("remove-node", "n3", "--force");
  assert.doesNotMatch((await warnings(...swap)).join(), /directory/);
});

test("a directory stays taken after its group was renamed, and also if it comes from a node's own link", async (t) => {
  const mounted = await rack(t, byName);
  await mounted.run("set-node", "n2", "--rename", "n3");
  await mounted.run("rename-group", "compute", "batch");
  assert.match(await mounted.refuse("set-node", "n1", "--rename", "n2"), /nas:\/state\/n2 of the former n2/);
  const linked = await rack(t, "variables.rack=1");
  await linked.run("set-node", "n[1-2]", "--setting", "files./var/lib/app.link=/shared/app/{name}");
  await linked.run("set-node", "n2", "--rename", "n3");
  assert.match(await linked.refuse("set-node", "n1", "--rename", "n2"), /\/shared\/app\/n2 of the former n2/);
});
