import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { createApi } from "../../../../server/admin/api/server.ts";
import { limits } from "../../../../server/base/lib/limits.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { until } from "../../../support/general/until.ts";
import { rack } from "./power-fixture.ts";

async function heldRack(t: TestContext) {
  const head = await rack(t);
  const file = (name: string): string => join(head.directory, name);
  return {
    ...head,
    power: head.core.useCases.power,
    /** Makes an action such as `off-n1` wait until it is released. */
    hold: (action: string) => writeFileSync(file(`${action}.hold`), ""),
    held: (action: string) => until(action, () => existsSync(file(`${action}.held`))),
    release: (action: string) => rmSync(file(`${action}.hold`)),
  };
}

function post(socketPath: string, body: object) {
  const headers = { "content-type": "application/json" };
  return request({ socketPath, method: "POST", path: "/api/v1/power", headers }).end(JSON.stringify(body));
}

test("reads of BMCs that hang do not delay switching another node", async (t) => {
  const { run, power, hold, held, calls } = await heldRack(t);
  const range = `dead[1-${limits.powerConnections + 1}]`;
  await run("add-node", range, "--group", "rack");
  for (let index = 1; index <= limits.powerConnections + 1; index += 1) hold(`status-dead${index}`);
  const viewer = new AbortController();
  const reads = power.status(range, { signal: viewer.signal });
  await held("status-dead1");
  await power.change({ range: "n1", action: "on" }, "ada");
  assert.deepEqual(calls(), ["on n1"]);
  viewer.abort();
  assert.deepEqual(
    new Set((await reads).nodes.map(({ error }) => error)),
    new Set(["the request was cancelled"]),
  );
});

test("a read gives way to a change on the same PDU, and is repeated afterwards", async (t) => {
  const { run, power, hold, held, release, calls } = await heldRack(t);
  await run("set-group", "rack", "--setting", "bmc.address=pdu1");
  hold("status-n1");
  const read = power.status("n1");
  await held("status-n1");
  await power.change({ range: "n2", action: "on" }, "ada");
  assert.deepEqual(calls(), ["on n2"]);
  release("status-n1");
  assert.equal((await read).nodes[0]?.state, "off");
});

test("after its connection has closed, a cycle restores the power that it has cut and starts no other node", async (t) => {
  const { run, core, power, hold, held, release, calls } = await heldRack(t);
  await run("set-node", "n1", "--setting", "bmc.address=PDU1.");
  await run("set-node", "n2", "--setting", "bmc.address=pdu1");
  await run("power", "on", "n[1-2]", "--parallel", "1");
  hold("off-n1");
  const sent = post(core.config.socket, { range: "n[1-2]", action: "cycle" });
  await held("off-n1");
  await once(sent.destroy(), "error");
  release("off-n1");
  await until("the end of the cycle", () => calls().length >= 4);
  // This waits for all changes on the PDU.
  await power.status("n2");
  assert.deepEqual(calls(), ["on n1", "on n2", "off n1", "on n1"]);
});

test("a head that stops first finishes a cycle that has cut the power", async (t) => {
  const { run, power, hold, held, release, calls } = await heldRack(t);
  await run("power", "on", "n1");
  hold("off-n1");
  const change = power.change({ range: "n[1-2]", action: "cycle", staggerSeconds: 600 }, "ada");
  await held("off-n1");
  const stopped = power.stop();
  release("off-n1");
  await stopped;
  assert.deepEqual(calls(), ["on n1", "off n1", "on n1"]);
  assert.equal((await change).nodes[1]?.error, "the request was cancelled");
});

test("the API staggers nodes, also for longer than a connection may be silent", async (t) => {
  const { core, directory, calls } = await heldRack(t);
  const server = createServer(createApi(core.useCases, silentLog)).listen(join(directory, "socket"));
  server.timeout = 1000;
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const startedAtMs = performance.now();
  await once(
    post(join(directory, "socket"), { range: "n[1-3]", action: "on", staggerSeconds: 0.8 }),
    "response",
  );
  assert.ok(performance.now() - startedAtMs >= 1600);
  assert.deepEqual(calls().toSorted(), ["on n1", "on n2", "on n3"]);
});
