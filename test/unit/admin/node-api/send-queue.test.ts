import assert from "node:assert/strict";
import { once } from "node:events";
import { PassThrough } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { SendQueue } from "../../../../server/admin/node-api/send-queue.ts";
import { pollSockets } from "../../../../server/base/lib/slices.ts";

const large = Buffer.alloc(1 << 20, "x");

/** The transfer stalls until the test reads `target`. */
function request(queue: SendQueue, content: Buffer) {
  const [target, client] = [new PassThrough(), new PassThrough()];
  return { target, client, isSent: queue.send([content], target, client) };
}

test("large responses wait for a slot, and those whose client has gone are dropped", async () => {
  const queue = new SendQueue({ slots: 1, holdMs: 3_600_000 });
  const [first, waiting] = [request(queue, large), request(queue, large)];
  const [reset, closed] = [request(queue, large), request(queue, large)];
  reset.client.destroy();
  await once(closed.client.end().resume(), "end");
  assert.equal(String(await buffer(request(queue, Buffer.from("small")).target)), "small");
  await pollSockets();
  assert.equal(waiting.target.readableLength, 0);
  for (const { target } of [first, waiting]) assert.ok((await buffer(target)).equals(large));
  const results = await Promise.all([first, waiting, reset, closed].map(({ isSent }) => isSent));
  assert.deepEqual(results, [true, true, false, false]);
  assert.equal(reset.target.readableLength + closed.target.readableLength, 0);
});

test("a client that stalls or fails does not stop the others", async () => {
  const queue = new SendQueue({ slots: 1, holdMs: 1 });
  const [stalled, failing, next] = [request(queue, large), request(queue, large), request(queue, large)];
  failing.target.destroy();
  await Promise.all([assert.rejects(failing.isSent), buffer(next.target)]);
  assert.ok((await buffer(stalled.target)).equals(large));
});
