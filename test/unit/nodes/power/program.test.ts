import assert from "node:assert/strict";
import { test } from "node:test";
import { runProgram } from "../../../../server/nodes/power/program.ts";

test("a power program that prints too much fails with the limit", async () => {
  const program = { file: "head", args: ["-c", "70000", "/dev/zero"], env: {} };
  const { ok, errors } = await runProgram(program, new AbortController().signal);
  assert.deepEqual([ok, errors], [false, "the program printed more than 64 KiB"]);
});
