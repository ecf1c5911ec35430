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
import { ForwarderHealth } from "../../../../server/network-services/dns/forwarder-health.ts";
import { forwarderProblems } from "../../../../server/network-services/dns/forwarder-problems.ts";
import { Counters } from "../../../../server/base/lib/counters.ts";
import { dnsQuery } from "../../../support/network/dns-scene.ts";
import { until } from "../../../support/general/until.ts";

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
const failing: Behavior = (query) => [{ ...query, flags: 2 }];
const denying: Behavior = (query) => [{ ...query, flags: 3 }];
/** A server that resolves the names in one zone, and treats all others with `otherwise`. */
const serving =
  (zone: string, otherwise: Behavior): Behavior =>
  (query) =>
    query.questions[0].name.endsWith(zone) ? [{ ...query, flags: 0 }] : otherwise(query);
const outsideNames = [1, 2, 3, 4, 5, 6].map((number) => `host${number}.example.org`);
const answering =
  (data: string): Behavior =>
  (query) => [{ ...query, answers: [{ type: "A", name: "example.org", data }] }];

/** Starts one server for each behavior, all on one port of different loopback addresses. */
async function setUp(
  t: TestContext,
  behaviors: readonly Behavior[],
  { areNamed = true, ...options }: Partial<ForwarderOptions> & { areNamed?: boolean } = {},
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
  const { forwarder, health, probe, findings } = start();
  return { forwarder, health, probe, findings, start, counters, received };

  /** Returns the objects of a head that has just started with these stored records. */
  function start(records = {}) {
    let nowMs = 0;
    const judge = new ForwarderHealth({
      servers: () => servers,
      areNamed,
      nowMs: () => nowMs,
      onChange: () => {},
    });
    judge.load(records);
    const relay = new Forwarder(
      { servers: () => servers, health: judge, port, ...times, ...options },
      counters,
    );
    // A silent server is not queried, because a short time-out would also hit the others on a slow machine.
    const ask = (address, question, signal) =>
      behaviors[servers.indexOf(address)]({ questions: [question] }).length === 0
        ? Promise.resolve(undefined)
        : relay.ask(address, question, signal);
    return {
      forwarder: relay,
      health: judge,
      probe: async (probes = 2) => {
        for (let count = 0; count < probes; count++) {
          nowMs += 30_000;
          await judge.probeDue(ask, t.signal);
        }
      },
      findings: () => {
        const { problems, notes } = forwarderProblems(judge.failing(), servers.length);
        return [
          ...problems.map(({ kind, text }) => `${kind}: ${text}`),
          ...notes.map((note) => `note: ${note}`),
        ];
      },
    };
  }
}

async function lookUp(forwarder: Forwarder, ...names: string[]): Promise<void> {
  for (const name of names) {
    const query = dnsQuery(name);
    await forwarder.forward({ ...request, bytes: query, question: query.subarray(12) });
  }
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

test("a silent server gets a tenth of the time, and its first response is used again", async (t) => {
  let [first, second] = [silent, answering("192.0.2.2")];
  const behaviors: Behavior[] = [(query) => first(query), (query) => second(query)];
  const { forwarder, health, probe, received } = await setUp(t, behaviors, { nextServerMs: 1000 });
  await probe();
  t.mock.timers.enable({ apis: ["setTimeout"] });
  // A query that needs more time than it gets here never ends.
  for (const [at, behavior] of [second, denying].entries()) {
    second = behavior;
    const response = forwarder.forward(request);
    while (received[0] === at) await setImmediate();
    t.mock.timers.tick(100);
    assert.equal(dnsPacket.decode(await response).rcode, ["NOERROR", "NXDOMAIN"][at]);
  }
  first = answering("192.0.2.1");
  assert.equal(addressIn(await forwarder.forward(request)), "192.0.2.1");
  assert.deepEqual(health.failing(), []);
});

test("queries that a working server ignores do not shorten its time", async (t) => {
  const behaviors = [serving("site.test", silent), denying];
  const { forwarder, health, probe, findings } = await setUp(t, behaviors, { nextServerMs: 10 });
  await until("the site's server has been quick enough", async () => {
    await lookUp(forwarder, "licence.site.test");
    return health.records()["127.53.0.1"]?.hasWorked === true;
  });
  await lookUp(forwarder, ...outsideNames);
  await probe();
  assert.deepEqual([health.isSilent("127.53.0.1"), findings()], [false, []]);
});

for (const [response, otherwise] of Object.entries({ REFUSED: refusing, SERVFAIL: failing }))
  test(`a site's server that gives ${response} for other names is healthy, also after a restart`, async (t) => {
    const scene = await setUp(t, [serving("site.test", otherwise)]);
    await lookUp(scene.forwarder, "licence.site.test");
    for (const head of [scene, scene.start(scene.health.records())]) {
      await lookUp(head.forwarder, ...outsideNames);
      await head.probe();
      assert.deepEqual(head.findings(), []);
    }
  });

for (const [text, error] of Object.entries({
  "does not respond": silent,
  "refuses the head's queries": refusing,
  "responds only with SERVFAIL": failing,
}))
  test(`a server that ${text} after it has worked is a problem, also after a restart`, async (t) => {
    let behavior = serving("site.test", refusing);
    const scene = await setUp(t, [(query) => behavior(query)]);
    await lookUp(scene.forwarder, "licence.site.test");
    behavior = error;
    for (const head of [scene, scene.start(scene.health.records())]) {
      await head.probe(1);
      assert.deepEqual(head.findings(), []);
      await head.probe(1);
      assert.deepEqual(head.findings(), [
        `dns-forwarders: nodes cannot resolve outside names: the forwarder 127.53.0.1 ${text}`,
      ]);
    }
    behavior = serving("site.test", refusing);
    await scene.probe(1);
    assert.deepEqual(scene.findings(), []);
  });

test("each server is judged by itself, although no client's query reaches it", async (t) => {
  let second = denying;
  const { probe, findings } = await setUp(t, [denying, (query) => second(query)]);
  await probe(1);
  second = silent;
  await probe();
  assert.deepEqual(findings(), ["dns-forwarder: the forwarder 127.53.0.2 does not respond"]);
});

test("a server that has never worked is a problem once clients need it, unless it refuses them", async (t) => {
  const { forwarder, probe, findings } = await setUp(t, [failing, refusing, denying]);
  const kinds = () => findings().map((text) => text.replace(/ the forwarder (\S+) .*/, "$1"));
  await probe();
  assert.deepEqual(kinds(), ["note:127.53.0.1", "note:127.53.0.2"]);
  await lookUp(forwarder, ...outsideNames);
  assert.deepEqual(kinds(), ["dns-forwarder:127.53.0.1", "note:127.53.0.2"]);
});

test("a server from resolv.conf is not probed until clients use it", async (t) => {
  const { forwarder, probe, findings, received } = await setUp(t, [failing], { areNamed: false });
  await probe();
  assert.deepEqual([received, findings()], [[0], []]);
  await lookUp(forwarder, ...outsideNames);
  await probe();
  assert.match(findings().join(), /^dns-forwarders: /);
});

test("a known name that breaks does not fail a server that resolves others", async (t) => {
  let behavior = serving(".test", refusing);
  const { forwarder, probe, findings } = await setUp(t, [(query) => behavior(query)]);
  await lookUp(forwarder, "a.old.test", "b.old.test", "c.old.test", "www.site.test");
  behavior = serving("site.test", failing);
  await probe();
  assert.deepEqual(findings(), []);
  // All known names break, and a client finds a new one.
  behavior = serving("new.site.test", failing);
  await probe(1);
  await lookUp(forwarder, "new.site.test");
  await probe();
  assert.deepEqual(findings(), []);
});

test("a probe of a silent server ends at its time-out, or when the head stops", async (t) => {
  const question = { name: ".", type: "NS" };
  const quick = await setUp(t, [silent], { timeoutMs: 20 });
  assert.equal(await quick.forwarder.ask("127.53.0.1", question, t.signal), undefined);
  const patient = await setUp(t, [silent], { timeoutMs: 3_600_000 });
  const stop = new AbortController();
  const probe = patient.forwarder.ask("127.53.0.1", question, stop.signal);
  stop.abort();
  assert.equal(await probe, undefined);
});

test("a query times out and is counted", async (t) => {
  const { forwarder, counters } = await setUp(t, [silent], { timeoutMs: 20 });
  assert.equal(await forwarder.forward(request), undefined);
  assert.deepEqual(counters.all(), { "forward.queries": 1, "forward.failed": 1 });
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

test("answers for private addresses do not hide that a server has lost its upstream", async (t) => {
  let otherwise = refusing;
  const scene = await setUp(t, [(query) => serving("in-addr.arpa", otherwise)(query)]);
  const reverse = dnsQuery("1.0.0.10.in-addr.arpa", "PTR");
  await scene.forwarder.forward({ ...request, bytes: reverse, question: reverse.subarray(12) });
  await scene.probe();
  assert.deepEqual(scene.findings(), [], "a server may have only reverse zones");
  otherwise = denying;
  await lookUp(scene.forwarder, "example.org");
  otherwise = refusing;
  await scene.probe();
  assert.match(scene.findings().join(), /refuses the head's queries/);
});
