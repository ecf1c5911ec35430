import assert from "node:assert/strict";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { headWithNodes } from "../support/head/head-with-nodes.ts";
import { until } from "../support/general/until.ts";

test("a running head notices that its clock is set back, and its start does not move into the future", async (t) => {
  const head = await headWithNodes(t);
  const file = join(head.directory, "clock");
  const setClock = (aheadMs: number): void => {
    writeFileSync(`${file}.new`, String(aheadMs));
    renameSync(`${file}.new`, file);
  };
  const startedAtMs = async (): Promise<number> =>
    JSON.parse((await head.provision("status", "--json")).stdout).startedAtMs;
  const driver = join(import.meta.dirname, "../support/head/stepped-clock-driver.ts");
  setClock(7_200_000);
  await head.start({
    prefix: ["env", `NODE_OPTIONS=--import=${driver}`, `PROVISION_TEST_CLOCK_FILE=${file}`],
  });
  assert.ok((await startedAtMs()) > Date.now());
  setClock(0);
  await until("the head logs the step", () => head.said().includes("the system clock was set back"));
  // Rollouts excuse their nodes for everything before this time.
  assert.ok((await startedAtMs()) < Date.now());
});
