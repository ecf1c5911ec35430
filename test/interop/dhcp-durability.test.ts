import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import {
  Acknowledgements,
  killUnderLoad,
  leasesOnDisk,
  lost,
  rackWithHead,
  way,
} from "../support/dhcp/lease-durability.ts";
import { double, filter, lose, reorder } from "../support/network/packet-filters.ts";
import { timeLimit } from "../support/general/time-limit.ts";

test("killed 3 times under load, the head keeps every lease it acknowledged", (t) => killUnderLoad(t, 3));

test(
  "where datagrams are lost, doubled and overtaken, every client comes to one address of its own",
  timeLimit(120),
  async (t) => {
    const { rack, head } = await rackWithHead(t);
    await head.start();
    const relay = rack.client("relay");
    await filter(rack, rack.head, { arrive: lose(50), leave: double(200, way.relay, rack.head.device) });
    await filter(rack, relay, { arrive: lose(50), leave: double(200, way.server, relay.device) });
    const end = await reorder(rack, relay);
    const seen = new Acknowledgements(rack, { ...way, exchangesPerSecond: 300, clients: 200 });
    const served = (): number => new Set(seen.byIp.values().map(({ mac }) => mac)).size;
    while (served() < 200 || seen.count < 1000) await delay(50, undefined, { signal: t.signal });
    seen.stop();
    await seen.report;
    assert.ok((await end()) > 0, "none was held back");
    await head.stop();
    assert.equal(seen.byIp.size, 200);
    assert.deepEqual(lost(seen.byIp.values(), await leasesOnDisk(head)), []);
  },
);
