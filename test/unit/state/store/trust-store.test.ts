import assert from "node:assert/strict";
import { test } from "node:test";
import { TrustStore } from "../../../../server/state/store/trust-store.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const bindingOf = (nodeId: number, boot: number) => ({
  nodeId,
  boot,
  credentialDigest: `d${boot}`,
  publicKey: `k${boot}`,
});

test("the bindings of the head and the nodes survive a restart, and a binding for a missing node is skipped", async (t) => {
  const state = temporaryDirectory(t);
  const first = await openInventory(state);
  await first.inventory.addNodes({ range: "n1", macs: ["52:54:00:00:00:01"], ip: "10.0.1.11" });
  const id = first.directory.nodes()[0]?.id ?? assert.fail();
  const store = new TrustStore(first.database, first.nodeTables);
  for (const binding of [bindingOf(0, 5), bindingOf(0, 6), bindingOf(id, 7), bindingOf(id + 1, 8)])
    await store.saveBinding(binding);
  assert.equal(await store.newestBoot(), 0);
  await store.saveNewestBoot(8);
  await first.database.close();
  const again = await openInventory(state);
  const restarted = new TrustStore(again.database, again.nodeTables);
  await again.nodeTables.load();
  const kept = await restarted.bindings();
  assert.deepEqual(kept, [bindingOf(0, 6), bindingOf(id, 7)]);
  assert.equal(await restarted.newestBoot(), 8);
  await again.database.close();
});
