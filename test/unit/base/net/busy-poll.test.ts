import assert from "node:assert/strict";
import { test } from "node:test";
import { BusyPoll } from "../../../../server/base/net/busy-poll.ts";

/** A client that answers `delayUs` after each reply. Each read takes 10 µs. */
function scene(delayUs: number, blocks = Infinity) {
  const client = { delayUs, blocks, answered: 0, nowUs: 0, repliedUs: 0 };
  const poll = new BusyPoll({
    isWanted: () => client.answered < client.blocks,
    nowMs: () => client.nowUs / 1000,
    read: () => {
      client.nowUs += 10;
      if (client.nowUs - client.repliedUs < client.delayUs) return false;
      client.repliedUs = client.nowUs;
      client.answered += 1;
      return true;
    },
  });
  /** Sends a reply from the event loop, and returns the time spent polling after it. */
  const reply = (): number => {
    const startUs = (client.repliedUs = client.nowUs);
    poll.run();
    return client.nowUs - startUs;
  };
  return { client, reply };
}

test("serves a fast client without sleeping, but returns to the event loop every millisecond", () => {
  const { client, reply } = scene(50);
  assert.equal(reply(), 1000);
  assert.equal(client.answered, 20);
});

test("stops with the last block, and does not poll without a transfer", () => {
  const { reply } = scene(50, 3);
  assert.deepEqual([reply(), reply()], [150, 0]);
});

test("wastes less than 1 µs for each block of a slow client, and resumes for a fast one", () => {
  const { client, reply } = scene(300);
  for (let block = 0; block < 10_000; block += 1) reply();
  assert.ok(client.nowUs < 10_000, `${client.nowUs} µs`);
  client.delayUs = 50;
  for (let block = 0; block < 256; block += 1) reply();
  assert.ok(reply() >= 1000);
});
