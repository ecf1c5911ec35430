import assert from "node:assert/strict";
import { test } from "node:test";
import { problemChecks } from "../../../../server/admin/doctor/problem-checks.ts";
import { slurmStatus } from "../../../../server/workload/slurm/findings.ts";
import { problemScene } from "./problem-scene.ts";

test("Slurm's pause for a new key fails neither status --check nor doctor", async (t) => {
  const { core, use, check } = await problemScene(t);
  const supervisor = { isPaused: true, status: () => ({ running: false, detail: "paused for a new key" }) };
  await use({ name: "slurm", status: () => slurmStatus({ setup: {} } as never, supervisor as never) });
  const { status, stdout } = await check();
  assert.equal(status, 0);
  assert.match(stdout, /paused for a new key/);
  assert.deepEqual(problemChecks(await core.useCases.status.get()), []);
  supervisor.isPaused = false;
  assert.equal((await check()).status, 1);
});
