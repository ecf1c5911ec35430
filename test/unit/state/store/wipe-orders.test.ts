import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { WipeOrders } from "../../../../server/state/store/wipe-orders.ts";
import { NodeTables } from "../../../../server/state/store/node-tables.ts";
import { openInventory } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

/** Creates a database with eight nodes. Calling `open` again simulates a restart of the head. */
async function storedOrders(t: TestContext): Promise<{ open: () => Promise<WipeOrders>; failing: boolean }> {
  const { inventory, database } = await openInventory(temporaryDirectory(t));
  t.after(database.close);
  await inventory.addNodes({ range: "n[1-8]", ip: "10.0.1.11+" });
  const place = {
    failing: false,
    open: async () => {
      const nodeTables = new NodeTables({
        ...database,
        write: (writes) => (place.failing ? Promise.reject(new Error("disk full")) : database.write(writes)),
      });
      const orders = new WipeOrders(nodeTables);
      await nodeTables.load();
      return orders;
    },
  };
  return place;
}

const disks = [{ bytes: 1000, serial: "d1" }];
const order = { id: "1", disks, nowMs: Date.now() };

test("one boot can fetch a wipe request repeatedly, but a later boot never gets it", async (t) => {
  const place = await storedOrders(t);
  const orders = await place.open();
  await orders.order(7, order);
  assert.deepEqual(orders.pending(7)?.disks, disks);
  assert.deepEqual(await orders.carry(7, "boot one"), { id: "1", disks });
  assert.deepEqual(await orders.carry(7, "boot one"), { id: "1", disks });
  assert.equal(orders.pending(7), undefined);
  assert.equal(await orders.carry(7, "boot two"), undefined);
  assert.equal(await (await place.open()).carry(7, "boot two"), undefined);
  assert.equal(await orders.carry(8, "boot one"), undefined);
});

test("a wipe request is consumed only by one run, with the matching boot token and request ID", async (t) => {
  const place = await storedOrders(t);
  const orders = await place.open();
  await orders.order(7, order);
  const request = { id: "1", nonce: "n".repeat(16), token: "boot one" };
  assert.equal(await orders.spend(7, request), undefined, "no boot has it yet");
  await orders.carry(7, "boot one");
  assert.equal(await orders.spend(7, { ...request, token: "boot two" }), undefined);
  assert.equal(await orders.spend(7, { ...request, id: "2" }), undefined);
  assert.equal(await orders.spend(8, request), undefined);
  assert.equal((await orders.spend(7, request))?.id, "1");
  assert.equal((await orders.spend(7, request))?.id, "1", "the answer may have been lost");
  assert.equal(await orders.spend(7, { ...request, nonce: "m".repeat(16) }), undefined);
  const restarted = await place.open();
  assert.equal(await restarted.spend(7, { ...request, nonce: "m".repeat(16) }), undefined);
  assert.equal(
    await restarted.carry(7, "boot one"),
    undefined,
    "a boot that begins again in the middle has nothing to wipe",
  );
});

test("a wipe request is not released or consumed if the write to disk fails", async (t) => {
  const place = await storedOrders(t);
  const orders = await place.open();
  await orders.order(7, order);
  place.failing = true;
  await assert.rejects(orders.carry(7, "boot one"), /disk full/);
  place.failing = false;
  await orders.carry(7, "boot one");
  place.failing = true;
  await assert.rejects(orders.spend(7, { id: "1", nonce: "n".repeat(16), token: "boot one" }), /disk full/);
  place.failing = false;
  assert.equal((await orders.spend(7, { id: "1", nonce: "m".repeat(16), token: "boot one" }))?.id, "1");
});

test("a wipe request can be cancelled, and a new one replaces an unused one", async (t) => {
  const orders = await (await storedOrders(t)).open();
  assert.equal(await orders.cancel(7), false);
  await orders.order(7, order);
  await orders.order(7, { ...order, id: "2" });
  assert.equal(orders.pending(7)?.id, "2");
  assert.equal(await orders.cancel(7), true);
  assert.equal(await orders.carry(7, "boot one"), undefined);
});

test("a request that no boot gets within a day expires, also if the clock is set back", async (t) => {
  const orders = await (await storedOrders(t)).open();
  const hourMs = 3_600_000;
  for (const [nodeId, ageHours] of [
    [1, 23],
    [2, 25],
    [3, -25],
  ])
    await orders.order(nodeId, { ...order, nowMs: Date.now() - ageHours * hourMs });
  assert.deepEqual(
    [1, 2, 3].map((nodeId) => orders.pending(nodeId)?.id),
    ["1", undefined, undefined],
  );
  assert.equal(await orders.carry(2, "boot"), undefined);
  assert.equal(await orders.carry(3, "boot"), undefined);
  assert.equal((await orders.carry(1, "boot"))?.id, "1");
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 2 * hourMs });
  const spent = await orders.spend(1, { id: "1", nonce: "n".repeat(16), token: "boot" });
  assert.equal(spent?.id, "1", "a boot that has begun in time finishes the wipe");
});
