import assert from "node:assert/strict";
import { test } from "node:test";
import type { Route } from "../../../../server/admin/api/route.ts";
import { routes } from "../../../../server/admin/api/routes.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { hasRole, roles } from "../../../../server/state/model/access.ts";
import { TokenUseCases } from "../../../../server/admin/use-cases/tokens.ts";
import { serveApi } from "./api-fixture.ts";
import { serveOverTcp } from "./network-fixture.ts";
import { RateLimiters } from "../../../../server/admin/api/rate-limiters.ts";
import { settableClock } from "../../../support/general/settable-clock.ts";

const table = Object.entries<Route>(routes);
const unlimited = { perToken: 100_000, unauthenticated: 100_000 };

test("every route admits its role and those above, and refuses lower roles and missing, wrong, expired and removed tokens", async (t) => {
  const { core } = await serveApi(t);
  const { send, token } = await serveOverTcp(t, core, { rates: unlimited });
  const yesterday = new TokenUseCases(core, { nowMs: () => Date.now() - 86_400_000 });
  const removed = await token("admin", "removed");
  await core.useCases.tokens.remove("removed");
  const invalid = {
    missing: undefined,
    wrong: `prv_${"A".repeat(43)}`,
    expired: (await yesterday.add({ name: "old", role: "admin", lifetimeSeconds: 60 }, "anna")).secret,
    removed,
  };
  const valid = await Promise.all(roles.map(async (role) => ({ role, secret: await token(role) })));

  for (const [key, route] of table) {
    const outcome = async (secret: string | undefined): Promise<number | "admitted"> => {
      // The unknown field keeps an admitted request from changing anything.
      const body = key.startsWith("GET ") ? undefined : { unknownField: true };
      const response = await send(key.replaceAll(/:\w+/g, "x"), secret, body);
      assert.ok(body === undefined || !response.ok, `${key} accepts an unknown field`);
      if (response.ok) await response.body?.cancel();
      else assert.doesNotMatch(await response.text(), /there is no [A-Z]+ \//, `${key} is not served`);
      return response.status === 401 || response.status === 403 ? response.status : "admitted";
    };
    for (const [kind, secret] of Object.entries(invalid))
      assert.equal(await outcome(secret), 401, `${key} with a ${kind} token`);
    for (const [rank, { role, secret }] of valid.entries()) {
      const isAllowed = rank >= roles.indexOf(route.role) && route.localOnly !== true;
      assert.equal(await outcome(secret), isAllowed ? "admitted" : 403, `${key} as ${role}`);
    }
  }
});

test("no route lets a viewer change anything", () => {
  const changing = table.filter(([key, { role }]) => role === "viewer" && !key.startsWith("GET "));
  assert.deepEqual(
    changing.map(([key]) => key),
    [],
  );
});

test("only administrators can change nodes, groups, images or tokens, or export the cluster", () => {
  const privileged =
    /^(?:POST|PATCH|DELETE) \/api\/v1\/(?:(?:nodes|groups|services)(?:\/:name)?$|images|identities)|\/(?:cluster|tokens|sessions|login-links|console|render|adopt-disks|wipe-disks|backups)\b/;
  const matching = table.filter(([key]) => privileged.test(key));
  assert.ok(matching.length > 25);
  assert.deepEqual(
    matching.filter(([, { role }]) => role !== "admin").map(([key]) => key),
    [],
  );
});

test("a route without a known role admits no caller", () => {
  for (const needed of [undefined, "root"]) assert.equal(hasRole({ role: "admin" }, needed as never), false);
  assert.equal(hasRole({ role: "root" as never }, "viewer"), false);
});

test("no GET route shows a viewer or an operator the content of a file, a BMC password, a key or a token", async (t) => {
  const { core, client } = await serveApi(t);
  const { send, token } = await serveOverTcp(t, core);
  const cluster = (password: string): string => `version: 1
groups:
  n1:
    settings:
      bmc: { user: admin, password: ${password}-bmc }
      files:
        /etc/marked: { content: ${password}-marked, secret: true }
        /etc/unmarked: { content: ${password}-unmarked }
        /etc/marked-below: { content: ${password}-below }
nodes:
  n1:
    macs: ["52:54:00:00:00:01"]
    groups: [n1]
    settings:
      files:
        /etc/marked-below: { secret: true }
        "/etc/a.content": { content: ${password}-own }
`;
  for (const password of ["hunter1", "hunter2"])
    await client.call("POST /api/v1/cluster/apply", { text: cluster(password), file: "cluster.yaml" });
  const readAll = async (secret: string, skipped?: string): Promise<string> => {
    const readable = table.filter(
      ([key, { kind }]) => key.startsWith("GET ") && kind !== "events" && !(skipped && key.includes(skipped)),
    );
    const lines = [
      ...readable.map(([key]) => key),
      "GET /api/v1/cluster?secrets=true",
      "GET /api/v1/history/2/files",
      "GET /api/v1/cluster/entries?group=n1",
    ];
    let all = "";
    for (const line of lines) all += await (await send(line.replaceAll(/:\w+/g, "n1"), secret)).text();
    return all;
  };
  // Rendering would compile the agent's programs.
  const asAdmin = await readAll(await token("admin"), "/render");
  for (const pattern of [/hunter1-unmarked/, /hunter2-marked/, /PRIVATE KEY/]) assert.match(asAdmin, pattern);
  assert.doesNotMatch(asAdmin, /prv_|"digest"/);
  for (const role of ["viewer", "operator"] as const) {
    const text = await readAll(await token(role));
    assert.match(text, /\/etc\/unmarked/);
    assert.doesNotMatch(text, /hunter|PRIVATE KEY|prv_/);
  }
});

test("unknown paths and other methods need a token too, and other paths go to the pages", async (t) => {
  const { core } = await serveApi(t);
  const { send } = await serveOverTcp(t, core, { pages: (_, response) => void response.end("page") });
  for (const line of [
    "GET /api",
    "GET /api/v1/missing",
    "GET /API/V1/NODES",
    "HEAD /api/v1/nodes",
    "OPTIONS /api/v1/nodes",
  ]) {
    const response = await send(line, undefined);
    assert.equal(response.status, 401, line);
    assert.match(response.headers.get("www-authenticate") ?? "", /^Bearer/);
  }
  assert.equal(await (await send("GET /apiary", undefined)).text(), "page");
});

test("the history and the log name the token, whatever user the request claims", async (t) => {
  const { core, client } = await serveApi(t);
  const logged = Promise.withResolvers<object>();
  const log = {
    ...silentLog,
    info: (facts: object, message: string) => void (message === "API request" && logged.resolve(facts)),
  };
  const { send, token } = await serveOverTcp(t, core, { log });
  await send(
    "POST /api/v1/nodes",
    await token("admin", "ci"),
    { range: "n1" },
    { "x-provision-user": "root" },
  );
  const [change] = (await client.call("GET /api/v1/history")).items;
  assert.deepEqual([change?.user, change?.command], ["ci (token)", "api"]);
  assert.deepEqual(await logged.promise, {
    caller: "ci (token)",
    address: "127.0.0.1",
    method: "POST",
    url: "/api/v1/nodes",
    status: 200,
  });
});

test("failed attempts and each token are rate-limited separately", async (t) => {
  const { core } = await serveApi(t);
  const { send, token } = await serveOverTcp(t, core, { rates: { perToken: 3, unauthenticated: 2 } });
  const [first, second] = [await token("viewer", "first"), await token("viewer", "second")];
  // The windows of the limits must not end during the test.
  const nowMs = Date.now();
  t.mock.method(Date, "now", () => nowMs);
  const statuses = async (secret: string, count: number): Promise<number[]> => {
    const found = [];
    for (let i = 0; i < count; i += 1) found.push((await send("GET /api/v1/caller", secret)).status);
    return found;
  };
  assert.deepEqual(await statuses("wrong", 3), [401, 401, 429]);
  assert.deepEqual(await statuses(first, 4), [200, 200, 200, 429]);
  assert.deepEqual(await statuses(second, 1), [200]);
  const admin = await token("admin");
  for (let i = 0; i < 5; i += 1)
    assert.equal(
      (await send("POST /api/v1/nodes/x/console/input", admin, {})).status,
      400,
      "console traffic is not limited",
    );
  const limited = await send("GET /api/v1/caller", first);
  assert.ok(Number(limited.headers.get("retry-after")) > 0);
  assert.equal(((await limited.json()) as { code: string }).code, "rate-limited");
});

test("setting the clock back does not prolong a rate limit", async (t) => {
  const setClock = settableClock(t);
  const { core } = await serveApi(t);
  const limiters = new RateLimiters();
  const { send, token } = await serveOverTcp(t, core, {
    rates: { perToken: 1, unauthenticated: 1 },
    limiters,
  });
  const secret = await token("viewer");
  const status = async (): Promise<number> => (await send("GET /api/v1/caller", secret)).status;
  assert.deepEqual([await status(), await status()], [200, 429]);
  await setClock(-7_200_000, [limiters]);
  t.mock.timers.tick(60_001);
  assert.equal(await status(), 200);
});
