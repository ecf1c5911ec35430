import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test, type TestContext } from "node:test";
import type { StorageReport } from "../../../../common/contract.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";

type Rack = Awaited<ReturnType<typeof openBootRack>>;

async function rackFor(t: TestContext): Promise<Rack> {
  const rack = await openBootRack(t);
  t.after(rack.close);
  return rack;
}

async function post(rack: Rack, path: string, bearer: string, body: object): Promise<number> {
  return (await rack.nodeRequest(`n1/${path}`, bearer, body)).status;
}

/** Of the record, what is about disks. */
async function changes(rack: Rack): Promise<string[]> {
  await rack.tracker.flush();
  return (await rack.store.newestEvents(50)).flatMap(({ event }) =>
    event.kind === "storage" ? [event.change] : [],
  );
}

test("a wipe order is spent by the token of the boot that carries it, and told of; by nothing else", async (t) => {
  const rack = await rackFor(t);
  const { wipeOrders, node } = rack;
  await wipeOrders.order(node.id, { id: "1", disks: [{ bytes: 5, serial: "d1" }], nowMs: Date.now() });
  const token = await rack.bootToken();
  await wipeOrders.carry(node.id, token);
  const request = { id: "1", nonce: "0123456789abcdef" };
  assert.equal(await post(rack, "wipe", "nobody", request), 403);
  assert.equal(await post(rack, "wipe", token, { ...request, id: "2" }), 403);
  assert.equal(await post(rack, "wipe", token, { id: "1" }), 400);
  assert.equal(await post(rack, "wipe", token, request), 204);
  assert.equal(await post(rack, "wipe", token, request), 204);
  assert.equal(await post(rack, "wipe", token, { ...request, nonce: "fedcba9876543210" }), 403);
  assert.equal((await changes(rack))[0], "wipe-begun");
  const later = await rack.bootToken();
  assert.equal(await wipeOrders.carry(node.id, later), undefined);
  assert.equal(await post(rack, "wipe", later, request), 403);
});

test("what a node reports of its disks is shown and recorded, and outlives the head", async (t) => {
  const rack = await rackFor(t);
  const token = await rack.bootToken();
  const credentialDigest = createHash("sha256").update("mine").digest("hex");
  assert.equal(await post(rack, "credential", token, { credentialDigest }), 204);
  const load = { average: [0, 0, 0], runnable: 1, memoryAvailableBytes: 1, cpuBusy: 0 };
  let storage: StorageReport = {
    arrays: [{ name: "safe", level: 5, state: "degraded", devices: 3, working: 2, bytes: 5, created: false }],
    filesystems: [{ target: "/safe", on: "array safe", type: "ext4", mounted: true }],
    refusals: [{ subject: "disk sdb", reason: "it holds ext4" }],
    disks: [{ name: "sdb", bytes: 5, content: "ext4" }],
    done: [],
  };
  const report = { uptimeSeconds: 5, load, storage };
  assert.equal(await post(rack, "report", "mine", { ...report, storage: { ...storage, done: 1 } }), 400);
  assert.equal(await post(rack, "report", "mine", report), 204);
  assert.deepEqual(await changes(rack), ["degraded", "refused"]);
  assert.equal(await post(rack, "report", "mine", report), 204);
  assert.deepEqual(await changes(rack), ["degraded", "refused"]);
  assert.deepEqual(await rack.storage.reportOf(rack.node.id), storage);
  // An order to wipe one by its name means the disk that has it now.
  storage = { ...storage, disks: [{ name: "sdb", bytes: 5, serial: "another", content: "blank" }] };
  assert.equal(await post(rack, "report", "mine", { ...report, storage }), 204);
  assert.deepEqual(await rack.storage.reportOf(rack.node.id), storage);
  await rack.close();
  const restarted = await openBootRack(t, rack.state);
  t.after(restarted.close);
  restarted.storage.heard(restarted.node, storage);
  assert.deepEqual(
    await changes(restarted),
    ["degraded", "refused"],
    "a head that was away tells nothing twice",
  );
});
