import assert from "node:assert/strict";
import { createHash, generateKeyPairSync } from "node:crypto";
import { type TestContext, test } from "node:test";
import type { Core } from "../../../../server/wiring/core.ts";
import { macOf } from "../../../support/inventory/discovery-scene.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";
import { openInventory, testAuthor } from "../../../support/inventory/inventory.ts";
import { offlineHead } from "../../../support/head/offline-head.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const credential = "c".repeat(64);
const digest = createHash("sha256").update(credential).digest("hex");
const { publicKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });

/** Boots n1, drains it, gives it orders, and removes it while it runs. */
async function bootAndRemove(core: Core): Promise<void> {
  const { credentials, useCases, tracker } = core;
  const node = core.directory.byName("n1");
  const token = credentials.tokenOf(node, credentials.beginBoot(node, Date.now()));
  await credentials.exchange(node, token, digest);
  await core.bootedNodes.add(node);
  await useCases.identities.enrol({ range: "n1", fingerprint: `ecc:${"5a".repeat(32)}` });
  const pem = publicKey.export({ type: "spki", format: "pem" });
  await core.registry.certify(node, { publicKey: pem, credentialDigest: digest, nowMs: Date.now() });
  tracker.record({
    kind: "kernel",
    mac: macOf(1),
    atMs: Date.now(),
    file: "debian-13@1",
    bytes: 1,
    durationMs: 1,
  });
  await healthScene(core).report("n1", { hardware: hardwareWith() });
  await core.jobRules.change([node.id], () => ({
    drained: { atMs: 1, by: "anna", evicts: false },
    rebooting: { atMs: 1, by: "anna", evicts: false },
  }));
  await core.wipeOrders.order(node.id, { id: "1", disks: [{ bytes: 1, serial: "A" }], nowMs: Date.now() });
  await useCases.nodes.remove({ range: "n1", force: true }, testAuthor);
}

async function head(t: TestContext) {
  const offline = offlineHead(t);
  await offline.run("add-node", "n1", "--mac", macOf(1));
  return offline;
}

/** Returns what the head knows about the only node. */
function stateOf(core: Core) {
  const [node] = core.directory.nodes();
  return {
    id: node.id,
    rules: Object.keys(core.jobRules.of(node.id)),
    gibibytes: core.nodeChecks.hardwareOf(node.id)?.expected.memoryBytes / 2 ** 30,
    proof: core.credentials.prove(node, credential),
    holdsKey: core.registry.holdsKey(node.id, digest, publicKey),
    needsTpm: core.identities.of(node).method === "tpm",
    hasBooted: core.bootedNodes.has(node),
    image: core.tracker.bootFactsOf(node).image,
    phase: core.tracker.stateOf(node).phase,
    wipe: core.wipeOrders.pending(node.id),
  };
}

const machine = { rules: ["drained"], gibibytes: 128, wipe: undefined };
const resumed = {
  ...machine,
  id: 1,
  phase: "lost",
  proof: "credential",
  holdsKey: true,
  hasBooted: true,
  needsTpm: true,
  image: "debian-13@1",
};

for (const restarts of [false, true])
  test(`a rollback brings a running machine back with its records and without its orders${restarts ? ", also after a restart" : ""}`, async (t) => {
    const { withCore } = await head(t);
    if (restarts) await withCore(bootAndRemove);
    await withCore(async (core) => {
      if (!restarts) await bootAndRemove(core);
      const { warnings } = await core.useCases.cluster.rollback({ to: 1 }, testAuthor);
      assert.deepEqual(warnings, [
        "n1: the machine was drained when it was removed, and stays drained until provision undrain",
      ]);
      assert.deepEqual(stateOf(core), resumed);
    });
    await withCore(async (core) => {
      assert.deepEqual(stateOf(core), resumed);
      await healthScene(core).report("n1", { hardware: hardwareWith({ gibibytes: 64 }) });
      const node = core.directory.byName("n1");
      assert.equal(core.tracker.stateOf(node).phase, "up");
      assert.match(core.nodeChecks.changesOf(node)[0].message, /64\.0 GiB instead of 128\.0 GiB/);
    });
  });

test("a machine that is added again keeps its drain and expected hardware, but its credentials stay revoked", async (t) => {
  const { withCore } = await head(t);
  const added = {
    ...machine,
    id: 2,
    phase: "new",
    proof: "nothing",
    holdsKey: false,
    hasBooted: false,
    needsTpm: false,
    image: undefined,
  };
  await withCore(async (core) => {
    await bootAndRemove(core);
    const { warnings } = await core.useCases.nodes.add(
      { range: "x1", macs: [{ start: macOf(1) }] },
      testAuthor,
    );
    assert.match(warnings.join("\n"), /^x1: .* stays drained.*\nx1: .* if it still runs, reset it/);
    assert.deepEqual(stateOf(core), added);
  });
  assert.deepEqual(await withCore(stateOf), added);
});

test("the session of a removed node ends with its history entry, and the machine's record stays", async (t) => {
  const { useCases, database } = await openInventory(temporaryDirectory(t), {
    historyLimits: { changes: 2, bytes: 1e6 },
  });
  t.after(() => database.close());
  const add = (number: number) =>
    useCases.nodes.add({ range: `n${number}`, macs: [{ start: macOf(number) }] }, testAuthor);
  const kept = async (): Promise<string[]> => {
    const rows = await database.db
      .selectFrom("settings")
      .select("key")
      .where("key", "like", "removed-%")
      .orderBy("key")
      .execute();
    return rows.map(({ key }) => key.split("/")[0]);
  };
  await add(1);
  await useCases.nodes.remove({ range: "n1" }, testAuthor);
  await add(2);
  assert.deepEqual(await kept(), ["removed-machine", "removed-reports", "removed-secrets"]);
  await add(3);
  assert.deepEqual(await kept(), ["removed-machine"]);
  await add(1);
  assert.deepEqual(await kept(), []);
});
