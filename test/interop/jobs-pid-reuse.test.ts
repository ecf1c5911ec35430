import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { execa } from "execa";
import { createPrivateCgroup } from "../support/general/private-cgroup.ts";

/** The driver sets the next PID, so it gets its own PID namespace. Needs root, cgroup v2 and a C compiler. */
it("mexecd does not confuse a finished job with a process that reuses its PID", async (t) => {
  const group = createPrivateCgroup();
  t.after(group.remove);
  const driver = join(import.meta.dirname, "../support/jobs/pid-reuse-driver.ts");
  const unshare = ["unshare", "--pid", "--kill-child", "--mount-proc"];
  const { exitCode, all } = await execa(
    "env",
    [...group.enter, ...unshare, process.execPath, "--test-reporter=tap", driver],
    { env: { NODE_TEST_CONTEXT: undefined }, all: true, reject: false },
  );
  assert.equal(exitCode, 0, all);
  assert.match(all, /^# pass 2$/m);
});
