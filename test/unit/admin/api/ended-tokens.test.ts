import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { TokenStore } from "../../../../server/state/store/token-store.ts";
import { TokenUseCases } from "../../../../server/admin/use-cases/tokens.ts";
import { offlineHead } from "../../../support/head/offline-head.ts";
import { until } from "../../../support/general/until.ts";
import { serveDashboard } from "../dashboard/dashboard-fixture.ts";
import { serveApi } from "./api-fixture.ts";
import { serveOverTcp } from "./network-fixture.ts";

for (const ending of ["removed", "expired"] as const) {
  test(`a token that is ${ending} ends its console read, its streams and its dashboard session`, async (t) => {
    const { core, run, url, logInWith } = await serveDashboard(t, "networkServices: { logs: true }\n");
    const { tokens, consoles } = core.useCases;
    const power = join(dirname(core.config.file), "power");
    mkdirSync(power);
    writeFileSync(join(power, "pdu"), '#!/bin/sh\n[ "$1" = console ] && exec cat\necho on\n', {
      mode: 0o755,
    });
    await run("set-node", "n1", "--setting", "bmc.driver=command", "--setting", "bmc.command=pdu");
    t.after(() => consoles.stop());
    const { send, token } = await serveOverTcp(t, core);
    const secret = await token("admin", "leaver");
    const visitor = await logInWith({ token: secret });
    assert.equal((await send("POST /api/v1/nodes/n1/console", secret, {})).status, 200);
    const reads = t.mock.method(consoles, "read");
    const read = send("GET /api/v1/nodes/n1/console?after=0", secret);
    const streams = await Promise.all(
      ["events", "logs"].map((name) => send(`GET /api/v1/${name}/stream?range=n1`, secret)),
    );
    assert.ok(streams.every(({ ok }) => ok));
    const page = await fetch(`${url}/live/`, { headers: visitor.headers });
    await until("the read waits", () => reads.mock.callCount() > 0);

    if (ending === "removed") await tokens.remove("leaver");
    else {
      for (const stored of core.tokenStore.all()) stored.expiresAtMs = 0;
      await tokens.sweep();
    }
    assert.ok(reads.mock.calls[0]?.arguments[2].aborted);
    assert.equal((await read).status, 401);
    for (const stream of streams) await assert.rejects(stream.text());
    assert.match(await page.text(), /event: reload/);
    assert.notEqual((await visitor.get("/history")).status, 200);
  });
}

test("a caller that removes its own token gets the response, and can start no session afterwards", async (t) => {
  const { core } = await serveApi(t);
  const { send, token } = await serveOverTcp(t, core);
  const secret = await token("admin", "own");
  const caller = core.useCases.tokens.authenticate(secret);
  assert.equal((await send("DELETE /api/v1/tokens/own", secret)).status, 200);
  assert.equal(core.useCases.tokens.validityOf(caller)(), false);
});

test("an expired token stays expired when the clock is set back, also after a restart", async (t) => {
  const head = offlineHead(t);
  const secret = await head.withCore(async (core) => {
    let aheadMs = 0;
    const tokens = new TokenUseCases(core, { nowMs: () => Date.now() + aheadMs });
    const added = await tokens.add({ name: "short", role: "admin", lifetimeSeconds: 3600 }, "anna");
    aheadMs = 7_200_000;
    await tokens.sweep();
    aheadMs = 0;
    assert.throws(() => tokens.authenticate(added.secret ?? ""), /has expired/);
    return added.secret ?? "";
  });
  await head.withCore(async ({ useCases: { tokens } }) => {
    assert.throws(() => tokens.authenticate(secret), /has expired/);
    assert.equal(tokens.list()[0]?.expired, true);
    await tokens.remove("short");
  });
  assert.deepEqual(await head.withCore(({ useCases }) => useCases.tokens.list()), []);
});

test("a removal that cannot be saved at all takes effect, says so, and is saved later", async (t) => {
  const head = offlineHead(t);
  await head.withCore(async ({ database }) => {
    let isBroken = false;
    const tokenStore = new TokenStore({
      ...database,
      file: join(head.directory, "missing/provision.db"),
      write: (writes) => (isBroken ? Promise.reject(new Error("I/O error")) : database.write(writes)),
    });
    const tokens = new TokenUseCases({ tokenStore });
    const { secret = "" } = await tokens.add({ name: "leaver", role: "admin" }, "anna");
    isBroken = true;
    await assert.rejects(tokens.remove("leaver"), /not saved.*valid again after the next start: I\/O error/);
    assert.throws(() => tokens.authenticate(secret), /removed/);
    isBroken = false;
    await tokens.sweep();
  });
  assert.deepEqual(await head.withCore(({ useCases }) => useCases.tokens.list()), []);
});
