import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import dnsPacket from "dns-packet";
import {
  Forwarder,
  type ForwarderOptions,
  type ForwardRequest,
} from "../../../../server/network-services/dns/forwarder.ts";
import { Counters } from "../../../../server/base/lib/counters.ts";
import { dnsQuery } from "../../../support/dns-scene.ts";
import { until } from "../../../support/until.ts";

type Behavior = (query: dnsPacket.Packet) => dnsPacket.Packet[];

const bytes = dnsQuery("example.org");
const request: ForwardRequest = {
  bytes,
  question: bytes.subarray(12),
  transport: "udp",
  client: "10.0.1.11",
};

const silent: Behavior = () => [];
const refusing: Behavior = (query) => [{ ...query, flags: 5 }];
const answering =
  (data: string): Behavior =>
  (query) => [{ ...query, answers: [{ type: "A", name: "example.org", data }] }];

/** Starts one server for each behavior, all on one port of different loopback addresses. */
async function setUp(
  t: TestContext,
  behaviors: readonly Behavior[],
  options: Partial<ForwarderOptions> = {},
) {
  const servers = behaviors.map((_, at) => `127.53.0.${at + 1}`);
  const received = behaviors.map(() => 0);
  let port = 0;
  for (const [at, behavior] of behaviors.entries()) {
    const socket = createSocket("udp4", (message, client) => {
      received[at] = (received[at] ?? 0) + 1;
      for (const response of behavior(dnsPacket.decode(message)))
        socket.send(dnsPacket.encode({ ...response, type: "response" }), client.port, client.address);
    });
    t.after(() => socket.close());
    await once(socket.bind(port, servers[at]), "listening");
    ({ port } = socket.address());
  }
  const counters = new Counters();
  const times = { nextServerMs: 60_000, timeoutMs: 60_000 };
  const forwarder = new Forwarder({ servers: () => servers, port, ...times, ...options }, counters);
  return { forwarder, counters, received };
}

function addressIn(response: Buffer | undefined): unknown {
  const { id, answers = [] } = dnsPacket.decode(response ?? Buffer.alloc(12));
  assert.equal(id, 4711);
  return answers.map((answer) => "data" in answer && answer.data)[0];
}

test("a response with another ID or question is ignored", async (t) => {
  const forging: Behavior = (query) => [
    ...answering("192.0.2.66")({ ...query, id: (query.id ?? 0) ^ 1 }),
    ...answering("192.0.2.66")({ ...query, questions: [{ type: "A", name: "example.com" }] }),
    ...answering("192.0.2.66")({ ...query, questions: [] }),
    ...answering("192.0.2.1")(query),
  ];
  const { forwarder } = await setUp(t, [forging]);
  assert.equal(addressIn(await forwarder.forward(request)), "192.0.2.1");
});

test("the next server is queried if the first is silent", async (t) => {
  const { forwarder } = await setUp(t, [silent, answering("192.0.2.2")], { nextServerMs: 10 });
  assert.equal(addressIn(await forwarder.forward(request)), "192.0.2.2");
});

test("a server that refuses is skipped, but still gets the next query", async (t) => {
  const { forwarder, received } = await setUp(t, [refusing, answering("192.0.2.2")]);
  for (const _ of [1, 2]) assert.equal(addressIn(await forwarder.forward(request)), "192.0.2.2");
  assert.deepEqual(received, [2, 2]);
});

test("a silent server delays few queries, and its first response is used again", async (t) => {
  let first = silent;
  const { forwarder, received } = await setUp(t, [(query) => first(query), answering("192.0.2.2")], {
    nextServerMs: 1000,
  });
  t.mock.timers.enable({ apis: ["setTimeout"] });
  // A query that needs more time than it gets here never ends.
  for (const [at, waitMs] of [1000, 1000, 1000, 100, 100, 100, 100, 100, 100, 100, 1000, 100].entries()) {
    const response = forwarder.forward(request);
    while (received[0] === at) await setImmediate();
    t.mock.timers.tick(waitMs);
    assert.equal(addressIn(await response), "192.0.2.2");
  }
  first = answering("192.0.2.1");
  assert.equal(addressIn(await forwarder.forward(request)), "192.0.2.1");
});

test("a fallback's NXDOMAIN waits until a silent server has had its usual time", async (t) => {
  let [first, fallback] = [silent, answering("192.0.2.2")];
  const behaviors: Behavior[] = [(query) => first(query), (query) => fallback(query)];
  const { forwarder } = await setUp(t, behaviors, { nextServerMs: 300 });
  await Promise.all([1, 2, 3].map(() => forwarder.forward(request)));
  [first, fallback] = [silent, (query) => [{ ...query, flags: 3 }]];
  const startedMs = performance.now();
  const response = await forwarder.forward(request);
  assert.equal(dnsPacket.decode(response ?? Buffer.alloc(12)).rcode, "NXDOMAIN");
  assert.ok(performance.now() - startedMs > 250);
});

test("a refusal by every server is a failure, but an error about one domain is not", async (t) => {
  let flags = 5;
  const { forwarder } = await setUp(t, [(query) => [{ ...query, flags }]]);
  const counts = [];
  for (flags of [5, 2, 5, 3]) {
    await forwarder.forward(request);
    counts.push(forwarder.failures);
  }
  assert.deepEqual(counts, [1, 1, 2, 0]);
});

test("a query times out and is counted", async (t) => {
  const { forwarder, counters } = await setUp(t, [silent], { timeoutMs: 20 });
  assert.equal(await forwarder.forward(request), undefined);
  assert.deepEqual([forwarder.failures, counters.all()], [1, { "forward.queries": 1, "forward.failed": 1 }]);
});

test("one client cannot use up the pending queries", async (t) => {
  const { forwarder, counters, received } = await setUp(t, [silent]);
  const pending = Array.from({ length: 130 }, () => forwarder.forward(request));
  pending.push(forwarder.forward({ ...request, client: "10.0.1.12" }));
  assert.deepEqual(counters.all(), { "forward.queries": 129, "forward.overloaded": 2 });
  await until("the queries have arrived", () => received[0] === 129);
  forwarder.cancel();
  assert.deepEqual(new Set(await Promise.all(pending)), new Set([undefined]));
});
