import assert from "node:assert/strict";
import { test } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { loggedError } from "../../../../server/wiring/logged-error.ts";

test("a logged error has its released fields", () => {
  const errors = [{ path: ["ip"], message: "is taken" }];
  const error = new AppError("invalid", "rejected", { errors });
  assert.deepEqual(JSON.parse(JSON.stringify(loggedError(error))), {
    type: "AppError",
    message: "rejected",
    stack: error.stack,
    code: "invalid",
    name: "AppError",
    faults: errors,
  });
});
