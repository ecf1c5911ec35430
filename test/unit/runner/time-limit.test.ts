import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { eventually } from "../../support/lab/boot-lab.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { until } from "../../support/general/until.ts";

test("the factor multiplies the limits of tests and of waits", async (t) => {
  t.mock.property(process, "env", { PROVISION_TEST_TIME_FACTOR: "2.5" });
  assert.equal(timeLimit(60).timeout, 150_000);
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  const takes100Seconds = () => void (nowMs += 100_000);
  await assert.rejects(
    until("nothing", () => Boolean(takes100Seconds())),
    /after 150 s/,
  );
  await assert.rejects(
    eventually("nothing", 60, async () => takes100Seconds()),
    /within 150 s/,
  );
  assert.equal(nowMs, 400_000);
});

test("no test has a limit of ten seconds or more that ignores the factor", () => {
  const cwd = join(import.meta.dirname, "../..");
  const fixedLimit = /(?:\btimeout: |AbortSignal\.timeout\(|deadline = \w+\.now\(\) \+ )\d[\d_]{4,}/g;
  const found = globSync("{boot,compat,interop,support,unit}/**/*.ts", { cwd }).flatMap((file) =>
    (readFileSync(join(cwd, file), "utf8").match(fixedLimit) ?? []).map((text) => `${file}: ${text}`),
  );
  assert.deepEqual(found, [], `use test/support/general/time-limit.ts in:\n${found.join("\n")}`);
});
