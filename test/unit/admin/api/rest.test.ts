import assert from "node:assert/strict";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { test, type TestContext } from "node:test";
import express from "express";
import { streamEvents } from "../../../../server/admin/api/event-stream.ts";
import { until } from "../../../support/general/until.ts";
import { createApiListener } from "../../../../server/admin/api/listener.ts";
import { problemDetailsSchema } from "../../../../server/state/model/responses/errors.ts";
import { type Core, openCore } from "../../../../server/wiring/core.ts";
import type { AppError } from "../../../../server/base/lib/errors.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import type { EventResponse } from "../../../../server/state/model/responses/events.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { serveApi } from "./api-fixture.ts";
import { serveOverTcp } from "./network-fixture.ts";

async function setUp(t: TestContext) {
  const { core, client } = await serveApi(t);
  const api = await serveOverTcp(t, core);
  const secret = await api.token("admin");
  await client.call("POST /api/v1/nodes", { range: "n[1-5]", macs: [{ start: macOf(1) }] });
  const problem = async (
    line: string,
    body?: unknown,
    headers?: Record<string, string>,
  ): Promise<ProblemDetails> => {
    const response = await api.send(line, secret, body, headers);
    assert.match(response.headers.get("content-type") ?? "", /^application\/problem\+json/, line);
    const details = problemDetailsSchema.parse(await response.json());
    assert.equal(details.status, response.status);
    return details;
  };
  return { core, client, api, secret, problem };
}

function macOf(node: number): Mac {
  return `52:54:00:00:00:0${node}` as Mac;
}

function record({ tracker }: Pick<Core, "tracker">, node: number, message: string): void {
  tracker.record({ kind: "failed", mac: macOf(node), atMs: Date.now(), message });
}

/** Opens an event stream. `next` returns undefined at its end. */
async function follow(url: string, secret: string, lastId?: number) {
  const headers = {
    authorization: `Bearer ${secret}`,
    ...(lastId === undefined ? {} : { "last-event-id": lastId }),
  };
  const [response] = (await once(get(url, { headers }), "response")) as [IncomingMessage];
  const lines = createInterface({ input: response })[Symbol.asyncIterator]();
  const line = async (): Promise<string | undefined> =>
    (await lines.next().catch(() => ({ value: undefined }))).value;
  return async (): Promise<{ id: number; message: string } | undefined> => {
    for (let text = await line(); text !== undefined; text = await line()) {
      if (!text.startsWith("id: ")) continue;
      const event = JSON.parse((await line())?.slice("data: ".length) ?? "") as EventResponse & {
        message: string;
      };
      return { id: Number(text.slice("id: ".length)), message: event.message };
    }
    return undefined;
  };
}

test("lists are paged by offset, and logs by item number", async (t) => {
  const { core, client } = await setUp(t);
  const page = async (offset: number): Promise<unknown> => {
    const { items, ...rest } = await client.call("GET /api/v1/nodes", { range: "n[2-5]", limit: 3, offset });
    return { names: items.map(({ name }) => name), ...rest };
  };
  assert.deepEqual(await page(0), { names: ["n2", "n3", "n4"], total: 4, nextOffset: 3 });
  assert.deepEqual(await page(3), { names: ["n5"], total: 4 });
  assert.deepEqual(await page(9), { names: [], total: 4 });

  for (const node of [1, 2, 3, 4]) record(core, node, "x");
  const first = await client.call("GET /api/v1/events", { limit: 2 });
  record(core, 5, "later");
  const second = await client.call("GET /api/v1/events", { limit: 2, before: first.nextBefore ?? 0 });
  assert.deepEqual(
    [...first.items, ...second.items].map(({ node }) => node),
    ["n4", "n3", "n2", "n1"],
  );
  assert.equal(second.nextBefore, undefined);

  await client.call("DELETE /api/v1/nodes/:name", { name: "n5" });
  assert.equal((await client.call("GET /api/v1/history", { limit: 1 })).nextBefore, 2);
  assert.deepEqual(
    (await client.call("GET /api/v1/history", { before: 2 })).items.map(({ number }) => number),
    [1],
  );
});

test("invalid, unknown and misplaced fields are reported by path, and nothing is changed", async (t) => {
  const { client, problem } = await setUp(t);
  const cases: [line: string, body: unknown, paths: string[]][] = [
    ["POST /api/v1/nodes", { macs: [["x"]], colour: "red" }, ["colour", "macs.0.0", "range"]],
    ["POST /api/v1/nodes", { range: "n6", settings: { root: "floppy" } }, ["settings.root"]],
    ["POST /api/v1/nodes", { range: "n6", macs: [[macOf(1)]] }, ["node.n6.macs.0"]],
    ["POST /api/v1/nodes?dryRun=true", { range: "n6" }, ["dryRun"]],
    ["PATCH /api/v1/nodes/n1", { name: "n2", loader: "grub" }, ["name"]],
    ["DELETE /api/v1/nodes/n1", { dryRun: true }, ["dryRun"]],
    ["DELETE /api/v1/nodes/n1?dryrun=true", undefined, ["dryrun"]],
    ["DELETE /api/v1/nodes/n1?dryRun=yes", undefined, ["dryRun"]],
    ["DELETE /api/v1/nodes/n1?dryRun=true&dryRun=false", undefined, ["dryRun"]],
    ["DELETE /api/v1/nodes", undefined, ["range"]],
    ["GET /api/v1/nodes?limit=1001&offset=-1&range=", undefined, ["limit", "offset", "range"]],
    ["GET /api/v1/nodes?limit=1e2", undefined, ["limit"]],
    ["GET /api/v1/status?__proto__=1", undefined, ["__proto__"]],
    ["POST /api/v1/tokens", { name: "a b", role: "viewer", lifetimeSeconds: 0 }, ["lifetimeSeconds", "name"]],
    ["POST /api/v1/tokens", { name: "a", role: "root" }, ["role"]],
    ["POST /api/v1/nodes", [], []],
    ["POST /api/v1/nodes", "n6", []],
    ["GET /api/v1/nodes/%ff", undefined, []],
  ];
  for (const [line, body, paths] of cases) {
    const { status, errors } = await problem(line, body);
    assert.deepEqual([status, errors.map(({ path }) => path.join(".")).toSorted()], [400, paths], line);
  }
  const form = await problem(
    "POST /api/v1/images/collect",
    { dryRun: true },
    { "content-type": "text/plain" },
  );
  assert.match(form.detail, /application\/json/);
  assert.equal((await problem("GET /api/v1/events/stream", undefined, { "last-event-id": "x" })).status, 400);
  assert.equal((await client.call("GET /api/v1/history")).items.length, 1);
});

test("the path of one node selects no other node, and a node that is up is not removed without force", async (t) => {
  const { core, client, problem } = await setUp(t);
  for (const name of ["all", "n%5B1-2%5D", "n1,n2", "", "?range=all"])
    assert.equal((await problem(`DELETE /api/v1/nodes/${name}`)).status, 404, name);
  core.tracker.record({ kind: "up", mac: macOf(1), atMs: Date.now() });
  const { status, reason } = await problem("DELETE /api/v1/nodes/n1");
  assert.deepEqual([status, reason], [409, { code: "node-is-up" }]);
  await client.call("DELETE /api/v1/nodes/:name", { name: "n1", force: true, dryRun: true });
  assert.equal((await client.call("GET /api/v1/nodes")).total, 5);
});

test("a resumed stream sends each missed event of the range once and in order, then new ones", async (t) => {
  const { core, api, secret } = await setUp(t);
  const url = `${api.url}/api/v1/events/stream?range=n1,n2,n3,n4`;
  const live = await follow(url, secret);
  record(core, 1, "seen");
  const seen = await live();
  // More than one query returns.
  const missed = Array.from({ length: 300 }, (_, index) => `missed ${index}`);
  for (const [index, message] of missed.entries()) record(core, (index % 4) + 1, message);
  record(core, 5, "another node");

  const replay = core.bootStore.eventsAfter.bind(core.bootStore);
  t.mock.method(core.bootStore, "eventsAfter").mock.mockImplementationOnce(async (sequence: number) => {
    record(core, 1, "stored during the replay");
    await core.tracker.flush();
    record(core, 2, "not stored yet");
    return replay(sequence);
  });
  const resumed = await follow(url, secret, seen?.id);
  for (const message of [...missed, "stored during the replay", "not stored yet"])
    assert.equal((await resumed())?.message, message);
  record(core, 3, "new");
  assert.equal((await resumed())?.message, "new");
});

test("a stream ends without another event when its token is removed", async (t) => {
  const { core, api, secret } = await setUp(t);
  const next = await follow(`${api.url}/api/v1/events/stream`, secret);
  await core.useCases.tokens.remove("admin");
  record(core, 1, "after the removal");
  assert.equal(await next(), undefined);
});

test("a client that does not read its stream is disconnected at 1 MiB", async (t) => {
  const backlog = Promise.withResolvers<number>();
  const app = express().get("/", async (_, response) => {
    let send = (_item: unknown): void => undefined;
    const feed = (listener: typeof send) => {
      send = listener;
      return () => undefined;
    };
    await streamEvents(response, { feed, missed: undefined, isAllowed: () => true });
    let most = 0;
    for (let i = 0; i < 10_000 && !response.destroyed; i += 1) {
      send("x".repeat(10_000));
      most = Math.max(most, response.writableLength);
    }
    backlog.resolve(response.destroyed ? most : Infinity);
  });
  const server = app.listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  get(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, (response) =>
    response.on("error", () => undefined),
  ).on("error", () => undefined);
  assert.ok((await backlog.promise) < 2 ** 20 + 20_000);
});

test("tokens survive a restart, are stored only as hashes, and have unique names", async (t) => {
  const config = configIn(temporaryDirectory(t));
  const first = await openCore(config, { log: silentLog });
  const request = { name: "ci", role: "operator" } as const;
  const results = await Promise.allSettled([1, 2].map(() => first.useCases.tokens.add(request, "anna")));
  const [added, duplicate] = results;
  assert.ok(added?.status === "fulfilled" && duplicate?.status === "rejected");
  assert.equal((duplicate.reason as AppError).code, "conflict");
  const { secret = "" } = added.value;
  const rows = await first.database.db.selectFrom("api_tokens").selectAll().execute();
  assert.ok(!JSON.stringify(rows).includes(secret.slice(4)));
  await first.close();
  const second = await openCore(config, { log: silentLog });
  t.after(second.close);
  assert.deepEqual(second.useCases.tokens.authenticate(secret), { name: "ci (token)", role: "operator" });
  assert.ok(second.useCases.tokens.list()[0]?.lastUsedAtMs);
});

test("the configuration requires TLS for every address other than loopback", () => {
  for (const address of ["127.0.0.1", "127.8.0.1", "'::1'"]) configIn("/x", `api: { address: ${address} }`);
  configIn("/x", "api: { address: 0.0.0.0, tls: { certificate: /a, key: /b } }");
  const invalid = ["0.0.0.0", "'::'", "10.9.0.1", "'::ffff:10.9.0.1'", "localhost", "127.evil.example"];
  for (const address of invalid)
    assert.throws(
      () => configIn("/x", `api: { address: ${address} }`),
      ({ errors }: AppError) => errors.map(({ path }) => path.join(".")).join() === "api.address",
      address,
    );
});

test("an unusable certificate stops the start with the reason", async (t) => {
  const start = (api: object): Promise<void> =>
    createApiListener({ enabled: true, address: "127.0.0.1", ...api }, () => undefined, silentLog).start();
  for (const file of [`${temporaryDirectory(t)}/missing`, import.meta.filename])
    await assert.rejects(
      start({ port: 0, tls: { certificate: file, key: file } }),
      /cannot use the certificate/,
    );
});

test("a port that another head has is a problem, until the listener has opened it by itself", async (t) => {
  const create = (port: number) =>
    createApiListener({ enabled: true, address: "127.0.0.1", port }, () => undefined, silentLog, {
      refreshMs: 20,
    });
  const first = create(0);
  await first.start();
  const port = first.port() ?? 0;
  const second = create(port);
  t.after(() => Promise.all([first.stop(), second.stop()]));
  await second.start();
  assert.partialDeepStrictEqual(second.problems(), [{ kind: "api-port" }]);
  assert.match(JSON.stringify(second.status()), new RegExp(`"problem":"port ${port} is already in use`));
  assert.equal(second.port(), undefined);
  const formerOrigin = first.linkOrigin();
  await first.stop();
  await until("the port is open", () => second.port() === port && second.problems().length === 0);
  assert.match(second.linkOrigin() ?? "", new RegExp(`^http://\\w{16}\\.localhost:${port}$`));
  assert.notEqual(second.linkOrigin(), formerOrigin);
});
