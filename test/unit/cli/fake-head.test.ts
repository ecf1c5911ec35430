import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { HeadClient } from "../../../server/cli/client.ts";
import { fakeHead, page, type Responses } from "./fake-head.ts";

/** Calls a route of a fake head, and expects both the call and the test that owns the head to fail. */
async function assertViolation(responses: Responses, request: object, expected: RegExp): Promise<void> {
  const hooks: (() => void)[] = [];
  const head = await fakeHead(
    { after: (hook: () => void) => hooks.push(hook) } as unknown as TestContext,
    responses,
  );
  const client = new HeadClient(head.socket, new AbortController().signal);
  const outcome = await client.call("GET /api/v1/nodes", request).catch(String);
  assert.throws(() => {
    for (const hook of hooks) hook();
  }, expected);
  assert.match(JSON.stringify(outcome), expected);
}

test("the fake head rejects a response that does not match its schema", () =>
  assertViolation({ "GET /api/v1/nodes": page({ name: "n1" }) }, {}, /macs/));

test("the fake head rejects a request that does not match its schema", () =>
  assertViolation({ "GET /api/v1/nodes": page() }, { brief: true }, /brief: is not a known field/));

test("the fake head rejects a request that the test does not expect", () =>
  assertViolation({}, {}, /no response for this route/));

test("the fake head refuses to serve a route that the API does not have", (t) =>
  assert.rejects(fakeHead(t, { "GET /api/nodes": page() } as Responses), /no route GET \/api\/nodes/));
