import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError } from "../../../server/base/lib/errors.ts";
import { fakeHead } from "./fake-head.ts";
import { provision } from "./in-process.ts";

const restart =
  "provision: the running head is an older release that does not support this command\ntry: restart the head\n";

const cases = {
  "lacks the route": new AppError("not-found", "there is no POST /api/v1/images/promote", {
    reason: { code: "unknown-route" },
  }),
  "lacks a field": new AppError("invalid", "the request is malformed", {
    errors: [{ path: ["architecture"], message: "is not a known field" }],
  }),
};

for (const [name, response] of Object.entries(cases)) {
  test(`a command asks for a restart if the running head ${name}`, async (t) => {
    const head = await fakeHead(t, { "POST /api/v1/images/promote": response });
    const { status, stderr } = await provision([
      "promote-image",
      "a@b",
      "--architecture",
      "arm64",
      "--config",
      head.config,
    ]);
    assert.deepEqual([status, stderr, head.requests.length], [1, restart, 1]);
  });
}
