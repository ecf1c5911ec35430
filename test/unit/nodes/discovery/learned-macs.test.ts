import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { discoveryScene, macOf } from "../../../support/inventory/discovery-scene.ts";
import { healthScene } from "../../../support/nodes/health-scene.ts";

/** Returns a head whose nodes n1 and n2 have learned the machines 1 and 2 in change 2. */
async function learnedScene(t: TestContext) {
  const scene = await discoveryScene(t);
  const file = (nodes: string): string => scene.write("c.yaml", `version: 1\nnodes: { ${nodes} }`);
  const list = (...serials: string[]): string =>
    file(serials.map((serial, at) => `n${at + 1}: { serial: ${serial} }`).join(", "));
  await scene.run("apply", list("AAA1", "BBB2"), "--yes");
  scene.wait(1, "AAA1");
  scene.wait(2, "BBB2");
  await scene.learn();
  return {
    ...scene,
    file,
    list,
    json: async (...words: string[]) => JSON.parse(await scene.run(...words, "--json")),
    machines: (): string[] =>
      scene.core.directory.nodes().map(({ name, serial, macs }) => `${name} ${serial} ${macs.join()}`),
  };
}

const learned = [`n1 AAA1 ${macOf(1)}`, `n2 BBB2 ${macOf(2)}`];
const swapped = [`n1 BBB2 ${macOf(2)}`, `n2 AAA1 ${macOf(1)}`];

test("MAC addresses follow their serial numbers through a corrected list", async (t) => {
  const { core, run, json, list, machines } = await learnedScene(t);
  await run("apply", list("BBB2", "AAA1"));
  assert.deepEqual(machines(), swapped);
  const uuid = "4c4c4544-0000-1000-8000-000000000001";
  await run("set-node", "n2", "--uuid", uuid);
  await run("apply", list("AAA1", "BBB2"), "--merge");
  assert.deepEqual(machines(), learned);
  assert.equal(core.directory.byIdentifier(uuid).name, "n1");

  const { warnings } = await json("apply", list("ZZZ9", "AAA1", "BBB2"), "--merge");
  assert.deepEqual(machines(), ["n1 ZZZ9 ", `n2 AAA1 ${macOf(1)}`, `n3 BBB2 ${macOf(2)}`]);
  assert.match(warnings.join(), /^n\[1-2]: the name moves to another machine/);
});

test("MAC addresses in the file take precedence, with a warning, and a first serial number changes none", async (t) => {
  const { run, json, file, machines } = await learnedScene(t);
  await run("add-node", "n3", "--mac", macOf(3));
  const nodes = `n1: { serial: BBB2, macs: ["${macOf(1)}"] }, n2: { serial: AAA1 }, n3: { serial: CCC3 }`;
  const { warnings } = await json("apply", file(nodes), "--merge");
  assert.deepEqual(machines(), [`n1 BBB2 ${macOf(1)}`, "n2 AAA1 ", `n3 CCC3 ${macOf(3)}`]);
  assert.match(
    warnings.join("\n"),
    /^n1: the new serial number has so far belonged to a machine with other/m,
  );
});

test("a machine that is up keeps its node when a corrected list renames it", async (t) => {
  const { core, run, list, machines } = await learnedScene(t);
  await healthScene(core).report("n1");
  const { id } = core.directory.byName("n1");
  await run("apply", list("BBB2", "AAA1"));
  assert.deepEqual(machines(), swapped);
  assert.equal(core.directory.byId(id).name, "n2");
});

test("a node that is up exchanges its machine only with --force, also if it came up after the plan", async (t) => {
  const { core, run, refuse, json, file, machines } = await learnedScene(t);
  const [first, second] = core.directory.nodes().map(({ machineId }) => `machineId: "${machineId}"`);
  const pinned = file(`n1: { serial: BBB2, ${first} }, n2: { serial: AAA1, ${second} }`);
  const { hash } = await json("plan", pinned);
  await healthScene(core).report("n1");
  const refusal = /would exchange the machines of nodes that are up: n1[^]*--force/;
  assert.match(await refuse("apply", pinned, "--plan", hash), refusal);
  assert.deepEqual(machines(), learned);
  await run("apply", pinned, "--force");
  assert.deepEqual(machines(), swapped);
  assert.match(await refuse("rollback", "2"), refusal);
});

test("a rollback keeps the addresses of first boots with their serial numbers, and undoes those that an administrator set", async (t) => {
  const { core, run, json, list, machines } = await learnedScene(t);
  await run("apply", list("BBB2", "AAA1"));
  await run("rollback", "1");
  assert.deepEqual(machines(), learned);

  await run("add-node", "n3", "--serial", "CCC3");
  await run("set-node", "n3", "--mac", macOf(3));
  await healthScene(core).report("n3");
  const { warnings } = await json("rollback", "5");
  assert.deepEqual(machines(), [...learned, "n3 CCC3 "]);
  assert.match(warnings.join(), /^n3: no MAC address is left, so the machine waits/);
});

test("a rollback keeps what discover has found by serial number, but not a later address from a command", async (t) => {
  const { core, run, wait, discover, machines } = await learnedScene(t);
  const uuid = "4c4c4544-0000-1000-8000-000000000001";
  await run("set-node", "n1", "--uuid", uuid);
  await run("set-node", "n2", "--serial", "CCC3");
  wait(8, "AAA1");
  wait(9, "CCC3");
  await discover({ apply: true, replace: true });
  await run("set-node", "n1", "--mac", macOf(7));
  await run("rollback", "4");
  assert.deepEqual(machines(), [`n1 AAA1 ${macOf(8)}`, `n2 CCC3 ${macOf(9)}`]);
  assert.equal(core.directory.byIdentifier(uuid), undefined);
  await run("remove-node", "n2");
  await run("rollback", "1");
  assert.deepEqual(machines(), [`n1 AAA1 ${macOf(8)}`, learned[1]]);
});

test("discover never gives a node that is up another machine", async (t) => {
  const { core, wait, learn, discover, machines } = await learnedScene(t);
  await healthScene(core).report("n1");
  wait(9, "AAA1");
  await learn();
  assert.deepEqual(await discover({ apply: true, replace: true }), [
    `n1! ${macOf(9)} has its serial number AAA1, but the node is up on another machine`,
  ]);
  assert.deepEqual(machines(), learned);
  healthScene(core).reboot("n1");
  await discover({ apply: true, replace: true });
  assert.deepEqual(machines(), [`n1 AAA1 ${macOf(9)}`, learned[1]]);
});

test("a range names the lanes of breakout ports, and counting past the last lane gets a warning", async (t) => {
  const { run, refuse, write, core } = await discoveryScene(t);
  const add = async (range: string, ports: string) =>
    JSON.parse(await run("add-node", range, "--relay-port", ports, "--json"));
  const { lines, warnings } = await add("n[1-9]", "sw1/swp[9-10]s[0-3],sw1/swp11");
  assert.deepEqual(
    lines.flatMap((line) => /relayPort: (.*)/.exec(line)?.[1] ?? []),
    ["sw1/swp9s0 to sw1/swp9s3", "sw1/swp10s0 to sw1/swp10s3", "sw1/swp11"],
  );
  assert.equal(warnings, undefined);
  assert.match((await add("m[1-6]", "sw2/swp1s0+")).warnings.join(), /^m\[5-6\]: the lane .* is above s3/);
  assert.match(
    await refuse("add-node", "x[1-3]", "--relay-port", "sw3/e[1-2]/[1-2]"),
    /4 values for 3 nodes/,
  );
  assert.match(await refuse("add-node", "x1", "--relay-port", "sw3/e[2-1]"), /ends before it starts/);
  assert.match(await refuse("add-node", "x1", "--relay-port", "sw3/e[1-999][1-999]"), /exceeds the limit/);

  await add("x1", `sw3/hex:${Buffer.from("e[1-2]").toString("hex")}`);
  const before = core.directory.nodes();
  await run("apply", write("c.yaml", await run("export")));
  assert.deepEqual(core.directory.nodes(), before, "a name with brackets is not exported as a range");
});
