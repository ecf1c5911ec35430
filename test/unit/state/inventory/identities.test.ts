import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { macOf } from "../../../support/inventory/discovery-scene.ts";
import { offlineHead } from "../../../support/head/offline-head.ts";
import { serveHead } from "../../../support/head/served-head.ts";

/** Returns an entry of a cluster file for the machines with these numbers. */
const nics = (...numbers: number[]): string => `{ macs: ${JSON.stringify(numbers.map(macOf))} }`;

/** Returns a head with these nodes. `origins` shows for each node which of them it continues. */
async function scene(t: TestContext, first: string) {
  const head = await serveHead(t);
  const { directory } = head.core;
  const file = (nodes: string): string => head.write("c.yaml", `version: 1\nnodes: { ${nodes} }`);
  await head.run("apply", file(first), "--yes");
  const names = new Map(directory.nodes().map(({ machineId, name }) => [machineId, name]));
  return {
    ...head,
    file,
    apply: async (nodes: string, ...flags: string[]) =>
      JSON.parse(await head.run("apply", file(nodes), "--json", ...flags)),
    origins: (): string =>
      directory
        .nodes()
        .map(({ name, machineId }) => `${name}=${names.get(machineId) ?? "new"}`)
        .join(" "),
  };
}

const two = `n1: ${nics(1)}, n2: ${nics(2)}`;

test("renumbered machines keep their identities and drains, and the plan names the name that moves", async (t) => {
  const range = (names: string, ip: number) => `"${names}": { macs: ["${macOf(1)}+"], ip: 10.9.0.${ip}+ }`;
  const { core, run, file, apply, origins } = await scene(t, range("n[1-2]", 11));
  await run("drain", "n2", "--no-wait");
  const plan = JSON.parse(await run("plan", file(range("n[2-3]", 11)), "--json"));
  assert.match(plan.warnings.join("\n"), /^n2: the name moves to another machine/);
  await apply(range("n[2-3]", 11));
  assert.equal(origins(), "n2=n1 n3=n2");
  await apply(range("n[3-4]", 12));
  assert.equal(origins(), "n3=n1 n4=n2", "the addresses may move too");
  const drained = core.directory.nodes().filter(({ id }) => core.jobRules.of(id).drained);
  assert.deepEqual(
    drained.map(({ name }) => name),
    ["n4"],
  );
  await run("rollback", "1");
  assert.equal(origins(), "n1=n1 n2=n2");
});

const cases: [title: string, before: string, after: string, origins: string][] = [
  ["exchanged names", two, `n1: ${nics(2)}, n2: ${nics(1)}`, "n1=n2 n2=n1"],
  ["a new mainboard", two, `n1: ${nics(7)}, n2: ${nics(2)}`, "n1=n1 n2=n2"],
  ["a new machine in front", two, `n1: ${nics(7)}, n2: ${nics(1)}, n3: ${nics(2)}`, "n1=new n2=n1 n3=n2"],
  ["a NIC that moves", `n1: ${nics(1, 3)}, n2: ${nics(2)}`, `n1: ${nics(1)}, n2: ${nics(3)}`, "n1=n1 n2=n2"],
  [
    "exchanged serial numbers",
    "n1: { serial: AAA1 }, n2: { serial: BBB2 }",
    "n1: { serial: BBB2 }, n2: { serial: AAA1 }",
    "n1=n2 n2=n1",
  ],
  [
    "shifted switch ports",
    '"n[1-2]": { relayPort: sw/e1+ }',
    '"n[2-3]": { relayPort: sw/e1+ }',
    "n2=n1 n3=n2",
  ],
];
for (const [title, before, after, expected] of cases)
  for (const flags of title.startsWith("shifted") ? [[]] : [[], ["--merge"]])
    test(`the identity follows the machine through ${[title, ...flags].join(" with ")}`, async (t) => {
      const { apply, origins } = await scene(t, before);
      const { warnings } = await apply(after, ...flags);
      assert.equal(origins(), expected);
      assert.equal(/the name moves/.test(warnings), expected !== "n1=n1 n2=n2");
    });

test("a spare that takes a name keeps its identity, and the machine that it displaces is removed", async (t) => {
  const { apply, origins } = await scene(t, two);
  await apply(`n1: ${nics(2)}`, "--yes");
  assert.equal(origins(), "n1=n2");
  await apply(`n1: ${nics(2)}, n9: ${nics(1)}`);
  assert.equal(origins(), "n1=n2 n9=n1");
});

test("set-node keeps the identity with the node, and warns if the MAC address was another node's", async (t) => {
  const { run, origins } = await scene(t, two);
  const set = async (...words: string[]) => JSON.parse(await run("set-node", ...words, "--json")).warnings;
  assert.equal(await set("n1", "--mac", macOf(3)), undefined);
  assert.match(
    (await set("n[1-2]", "--mac", `${macOf(2)}+`)).join(),
    /^n\[1-2]: the new MAC address belonged to another node/,
  );
  assert.equal(origins(), "n1=n1 n2=n2");
});

test("a machine that is added again gets its former ID, and no other machine does", async (t) => {
  const { run, origins } = await scene(t, `${two}, n3: { serial: CCC3, macs: ["${macOf(3)}"] }`);
  await run("set-node", "n1", "--mac", macOf(7));
  await run("add-node", "x1", "--mac", macOf(1));
  assert.equal(origins(), "n1=n1 n2=n2 n3=n3 x1=new", "the old mainboard is another machine");
  await run("remove-node", "all");
  await run("add-node", "n2", "--mac", macOf(8));
  await run("add-node", "y1", "--mac", macOf(7));
  await run("add-node", "y3", "--mac", macOf(3), "--serial", "DDD4");
  assert.equal(origins(), "n2=new y1=n1 y3=new");
});

test("nodes that are added again after a restore get the machine IDs that they had", async (t) => {
  const { run, withCore, directory, write } = offlineHead(t);
  const ids = () => withCore((core) => core.directory.nodes().map(({ machineId }) => machineId));
  await run("add-node", "n1", "--mac", macOf(1));
  await run("backup", `${directory}/offsite/`);
  await run("add-node", "n[2-3]", "--mac", `${macOf(2)}+`);
  await run("add-node", "n4", "--serial", "DDD4");
  const before = await ids();
  assert.equal(new Set(before).size, 4);
  await run("restore", `${directory}/offsite/`);
  assert.equal((await ids()).length, 1);
  await run("add-node", "n4", "--serial", "DDD4", "--mac", macOf(4));
  await run("apply", write("c.yaml", `version: 1\nnodes: { n3: ${nics(3)}, n2: ${nics(2)} }`), "--merge");
  assert.deepEqual(await ids(), before);

  const other = offlineHead(t);
  await other.run("add-node", "n1", "--mac", macOf(1));
  assert.notEqual(await other.withCore((core) => core.directory.byName("n1").machineId), before[0]);
});
