import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { serveApi } from "./api-fixture.ts";

const node = { range: "n1", macs: [["52:54:00:00:00:01"]] };

test("an unknown route is not found, and neither is a stream for an unknown node", async (t) => {
  const { send } = await serveApi(t);
  for (const path of ["/api/v1/missing", "/api/nodes"]) {
    assert.partialDeepStrictEqual(await send("GET", path), {
      status: 404,
      body: { code: "not-found", detail: `there is no GET ${path}` },
    });
  }
  assert.equal((await send("GET", "/api/v1/events/stream?range=n9")).status, 404);
});

test("the client escapes path parameters", async (t) => {
  const { client } = await serveApi(t);
  await assert.rejects(client.call("GET /api/v1/nodes/:name/render", { name: "a/b?c" }), {
    message: "there is no node a/b?c",
  });
});

test("an unknown disk is reported by field path", async (t) => {
  const { core, send } = await serveApi(t);
  await send("POST", "/api/v1/nodes", node);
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
});

test("a route reports errors by field path", async (t) => {
  const { send } = await serveApi(t);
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
});
