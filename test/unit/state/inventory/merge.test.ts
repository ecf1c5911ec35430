import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { clusterFile } from "../../../../server/admin/use-cases/cluster.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const stored = `version: 1
groups:
  compute:
    image: debian-13
    options: {ntp-servers: 10.0.1.1}
    settings:
      files: {/etc/key: {content: hidden, secret: true}}
  spare: {}
nodes:
  n1:
    macs: [52:54:00:00:00:01]
    ip: 10.0.1.11
    groups: [compute]
    kernelArguments: [quiet]
  n2:
    macs: [52:54:00:00:00:02]
    ip: 10.0.1.2
`;

const merge = (text: string) => clusterFile({ text: `version: 1\n${text}`, file: "c.yaml", merge: true });

async function open(t: TestContext) {
  const { inventory, useCases, database } = await openInventory(temporaryDirectory(t));
  t.after(() => database.close());
  await inventory.apply(clusterFile({ text: stored, file: "stored.yaml" }), {});
  return { inventory, exported: () => useCases.cluster.export({ secrets: true }) };
}

describe("merging a cluster file", () => {
  it("changes nothing for entries without fields", async (t) => {
    const { inventory } = await open(t);
    const plan = await inventory.plan(merge("groups: {compute: {}}\nnodes: {n1: {}}"));
    assert.deepEqual([plan.groups, plan.nodes], [[], []]);
  });

  it("adds and updates, and keeps other nodes, groups, fields, options and settings", async (t) => {
    const { inventory, exported } = await open(t);
    const plan = await inventory.apply(
      merge(`groups:
  compute: {options: {default-ttl: 9}, settings: {files: {/etc/motd: {content: hello}}}}
nodes:
  n1: {ip: 10.0.1.12}
  n3: {macs: 52:54:00:00:00:03, groups: spare}`),
      {},
    );
    assert.deepEqual(
      plan.groups[0]?.values.map(({ path }) => path),
      ["options.default-ttl", "settings.files./etc/motd.content"],
    );
    assert.deepEqual(
      plan.nodes.map(({ name, change, values }) => [name, change, values[0]]),
      [
        ["n1", "changed", { path: "ip", before: "10.0.1.11", after: "10.0.1.12" }],
        ["n3", "added", { path: "ip", after: "10.0.1.3", chosen: true }],
      ],
    );
    assert.equal(plan.nodes[0]?.values.length, 1);
    assert.match(await exported(), /content: hidden[^]*n2:/);
  });

  it("reports a conflict with a kept node at the entry in the file", async (t) => {
    const { inventory } = await open(t);
    await assert.rejects(inventory.plan(merge("nodes:\n  a1: {ip: 10.0.1.11}")), (error) => {
      assert.ok(error instanceof AppError);
      assert.deepEqual(
        error.errors.map(({ source, message }) => [source, message]),
        [["c.yaml:3:8", "address 10.0.1.11 is already used by n1"]],
      );
      return true;
    });
  });

  it("does not replace a node that has another machine ID", async (t) => {
    const { inventory } = await open(t);
    await assert.rejects(inventory.plan(merge(`nodes: {n1: {machineId: ${"a".repeat(32)}}}`)), /1 error/);
  });

  it("does not accept the hash of a merge for a replacement", async (t) => {
    const { inventory } = await open(t);
    const { hash } = await inventory.plan(merge(""));
    const replacement = clusterFile({ text: "version: 1\n", file: "c.yaml" });
    await assert.rejects(inventory.apply(replacement, { plan: hash }), /has changed since plan/);
  });
});
