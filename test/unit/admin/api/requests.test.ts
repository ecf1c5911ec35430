import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { serveApi } from "./api-fixture.ts";

const node = { range: "n1", macs: ["52:54:00:00:00:01"] };

test("an empty, repeated or unknown query parameter is ignored", async (t) => {
  const { send } = await serveApi(t);
  await send("POST", "/api/nodes", node);
  const all = await send("GET", "/api/nodes");
  for (const query of ["range=", "range=n8&range=n9", "brief=0", "colour=red"]) {
    assert.deepEqual(await send("GET", `/api/nodes?${query}`), all, query);
  }
  assert.equal((await send("GET", "/api/events?limit=")).status, 200);
});

test("a limit out of range is rejected", async (t) => {
  const { send } = await serveApi(t);
  const body = { code: "invalid", message: "limit must be an integer from 1 to 100000", faults: [] };
  for (const route of ["events", "history"]) {
    for (const limit of ["0", "100001", "1.5", "many"]) {
      assert.deepEqual(await send("GET", `/api/${route}?limit=${limit}`), { status: 400, body });
    }
  }
});

test("a malformed body is rejected with the path of each error", async (t) => {
  const { send } = await serveApi(t);
  const { status, body } = await send("POST", "/api/job-rules", {
    range: 1,
    change: { kind: "limit", limit: -1 },
  });
  assert.equal(status, 400);
  assert.deepEqual(
    (body as { faults: { place: string }[] }).faults.map(({ place }) => place),
    ["range", "change.limit"],
  );
});

test("an unknown route is not found, and neither is a stream for an unknown node", async (t) => {
  const { send } = await serveApi(t);
  assert.deepEqual(await send("PUT", "/api/nodes"), {
    status: 404,
    body: { code: "not-found", message: "there is no PUT /api/nodes", faults: [] },
  });
  assert.equal((await send("GET", "/api/events/stream?range=n9")).status, 404);
});

test("the client escapes path parameters", async (t) => {
  const { client } = await serveApi(t);
  await assert.rejects(client.call("GET /api/v1/nodes/:name/render", { name: "a/b?c" }), {
    message: "there is no node a/b?c",
  });
});

test("an unknown disk is reported by field path by the service, and by flag by the released route", async (t) => {
  const { core, send } = await serveApi(t);
  await send("POST", "/api/nodes", node);
  const [added] = core.directory.nodes();
  assert.ok(added);
  const disks = [{ name: "sda", bytes: 1, serial: "A1", content: "blank" }];
  core.storage.heard(added, { arrays: [], filesystems: [], refusals: [], disks, done: [] });
  const request = { node: "n1", disks: ["sdb"] };
  const message = "n1 has no disk sdb";
  await assert.rejects(core.useCases.diskWipes.request(request), (error) => {
    assert.ok(error instanceof AppError);
    assert.deepEqual(error.errors, [{ path: ["disks"], message }]);
    return true;
  });
  assert.deepEqual(await send("POST", "/api/wipe-disks", request), {
    status: 400,
    body: { code: "invalid", message: "no disk wipe was scheduled", faults: [{ place: "--disk", message }] },
  });
});

test("a typed route reports errors by field path, and the text route by flag", async (t) => {
  const { send } = await serveApi(t);
  const problem = { code: "invalid", message: "cannot add n1" };
  const message = "10.9.0.1 is the head's own address";
  assert.deepEqual((await send("POST", "/api/v1/nodes", { range: "n1", ip: ["10.9.0.1"] })).body, {
    type: "about:blank",
    title: "Bad Request",
    status: 400,
    code: "invalid",
    detail: "cannot add n1",
    reason: { code: "invalid-values" },
    errors: [{ path: ["node", "n1", "ip"], message }],
  });
  assert.deepEqual((await send("POST", "/api/nodes", { range: "n1", ip: "10.9.0.1" })).body, {
    ...problem,
    faults: [{ place: "--ip", message }],
  });
});
