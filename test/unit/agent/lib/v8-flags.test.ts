import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

const script = `
import { calmHelperThreads, optimizeForJobs } from "${import.meta.resolve("../../../../agent/lib/v8-flags.ts")}";
calmHelperThreads();
console.log(%IsMaglevEnabled());
optimizeForJobs();
const add = (one, other) => one + other;
%PrepareFunctionForOptimization(add);
add(1, 2);
%OptimizeMaglevOnNextCall(add);
add(1, 2);
console.log(%IsMaglevEnabled(), %ActiveTierIsMaglev(add));
`;

test("the pinned V8 knows the flags, and compiles with Maglev once it is on again", () => {
  const argv = ["--allow-natives-syntax", "--input-type=module", "--eval", script];
  const { stdout, stderr } = spawnSync(process.execPath, argv, { encoding: "utf8", env: {} });
  assert.deepEqual([stdout, stderr], ["false\ntrue true\n", ""]);
});
