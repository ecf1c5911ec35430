import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type BootLab, eventually, expectSuccess } from "../../support/boot-lab.ts";
import { stopHead } from "../../support/lab-root.ts";
import { longTest } from "../../support/long-test.ts";

/** Takes a lock, waits for the file `restarted`, and writes through the locked descriptor. Linux fails that write if the lock is lost. */
const holder = `cd /shared; exec 3>locked; flock 3; touch has-lock
until [ -e restarted ]; do sleep 1; done
echo kept | dd conv=fsync status=none 2>&1 >&3
if flock -n locked true; then echo free; else echo held; fi`;

/** Registers the test of NFS locks. The lab must have n001 up. */
export function testLocks(rack: BootLab): void {
  const { lab, on, paths } = rack;
  longTest("a node keeps its NFS lock while the head restarts", { timeout: 300_000 }, async (t) => {
    const at = (name: string): string => join(paths.shared, name);
    const result = on("n001", holder);
    await eventually("n001 has the lock", 60, async () => existsSync(at("has-lock")) || undefined);
    await stopHead(rack);
    expectSuccess(await lab("head", "start"), ["head start"]);
    const startedMs = performance.now();
    writeFileSync(at("restarted"), "");
    assert.equal(await result, "held");
    assert.equal(readFileSync(at("locked"), "utf8"), "kept\n");
    t.diagnostic(`the node could open files again after ${Math.round(performance.now() - startedMs)} ms`);
  });
}
