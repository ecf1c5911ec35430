import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { execa } from "execa";

/**
 * The driver sets the next PID, so it gets its own PID namespace. It also needs its own cgroup: mexecd removes the job
 * groups beside its own whose owner it cannot see. Needs root, cgroup v2 and a C compiler.
 */
it("mexecd does not confuse a finished job with a process that reuses its PID", async (t) => {
  const mounts = await execa("findmnt", ["--types", "cgroup2", "--noheadings", "--output", "TARGET"], {
    lines: true,
  });
  const group = mkdtempSync(
    join(mounts.stdout[0] ?? assert.fail("cgroup v2 is not mounted"), "provision-test-"),
  );
  t.after(() => execa("find", [group, "-type", "d", "-delete"]));
  const script = 'echo $$ > "$0/cgroup.procs" && exec unshare --pid --kill-child --mount-proc "$@"';
  const driver = join(import.meta.dirname, "../support/pid-reuse-driver.ts");
  const { exitCode, all } = await execa(
    "sh",
    ["-c", script, group, process.execPath, "--test-reporter=tap", driver],
    {
      env: { NODE_TEST_CONTEXT: undefined },
      all: true,
      reject: false,
    },
  );
  assert.equal(exitCode, 0, all);
  assert.match(all, /^# pass 2$/m);
});
