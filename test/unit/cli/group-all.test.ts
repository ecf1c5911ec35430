import assert from "node:assert/strict";
import { test } from "node:test";
import { traitsOf } from "../../../server/nodes/overlay/files/listed-node.ts";
import { inherited } from "../../../server/state/model/inherited.ts";
import { type OfflineHead, offlineHead } from "../../support/head/offline-head.ts";

async function origins(head: OfflineHead, node: string): Promise<string> {
  return (await head.run("show-node", node, "--origins")).stdout;
}

test("every node inherits from all, also a later one, below its other groups", async (t) => {
  const head = offlineHead(t);
  await head.run("add-group", "base", "--setting", "variables.rack=base", "--kernel-argument", "b=1");
  await head.run("add-group", "gpu", "--group", "base");
  await head.run("add-node", "n1", "--group", "gpu");
  assert.match((await head.run("show-group", "all")).stdout, /nodes +n1\n/);
  const settings = ["--setting", "variables.rack=all", "--setting", "variables.site=lab"];
  await head.run("set-group", "all", ...settings, "--kernel-argument", "a=1");
  await head.run("add-node", "n2");
  const member = await origins(head, "n1");
  assert.match(member, /variables\.rack +base +group gpu > base\n/);
  assert.match(member, /variables\.site +lab +group all\n/);
  assert.match(member, /a=1 +group all\n.*b=1/);
  assert.match(await origins(head, "n2"), /variables\.rack +all +group all\n/);
  assert.match((await head.run("list-groups")).stdout, /^all +2 +n\[1-2]/m);
});

test("export, apply, rollback and remove-group cover the group all", async (t) => {
  const [head, other] = [offlineHead(t), offlineHead(t)];
  await head.run("add-node", "n1");
  assert.doesNotMatch((await head.run("export")).stdout, /\ball:/);
  await head.run("set-group", "all", "--setting", "variables.site=lab");
  await other.run("apply", head.write("cluster.yaml", (await head.run("export")).stdout));
  assert.match(await origins(other, "n1"), /variables\.site +lab +group all/);
  await head.run("rollback", "1", "--yes");
  assert.doesNotMatch(await origins(head, "n1"), /group all/);
  await other.run("remove-group", "all");
  assert.doesNotMatch(await origins(other, "n1"), /group all/);
});

test("a change of all is validated for nodes without a group", async (t) => {
  const head = offlineHead(t);
  await head.run("add-node", "n1");
  const failure = await head.failure("set-group", "all", "--setting", "bonds.bond0.ports=lan9");
  assert.match(failure, /there is no interface lan9.*\(n1\)/);
});

test("all is in no list of groups, and has no parents", async (t) => {
  const head = offlineHead(t);
  await head.run("add-group", "gpu");
  await head.run("add-group", "all", "--loader", "grub");
  await head.run("add-node", "n1", "--group", "gpu");
  assert.match(await head.failure("set-node", "n1", "--group", "all"), /leave it out/);
  assert.match(await head.failure("set-group", "gpu", "--group", "all"), /leave it out/);
  assert.match(await head.failure("set-group", "all", "--group", "gpu"), /cannot inherit/);
  const file = head.write("cluster.yaml", "version: 1\ngroups: {all: {}}\nnodes: {n1: {groups: [all]}}\n");
  assert.match(await head.failure("plan", file), /leave it out/);
  assert.deepEqual((await head.json("list-nodes", "@a*")).nodes, []);
  await head.withCore(({ directory }) => {
    assert.deepEqual(traitsOf(directory.byName("n1"), directory).allGroups, ["gpu"]);
    // An unknown machine is not a node.
    assert.equal(inherited("loader", undefined, directory, { loader: "ipxe" }).value, "ipxe");
  });
});
