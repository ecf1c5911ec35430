import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { stopHead } from "../../support/lab/lab-root.ts";
import { longTest } from "../../support/general/long-test.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/** Takes a lock, waits for the file `restarted`, and writes through the locked descriptor. Linux fails that write if the lock is lost. */
const holder = `cd /shared; exec 3>locked; flock 3; touch has-lock
until [ -e restarted ]; do sleep 1; done
echo kept | dd conv=fsync status=none 2>&1 >&3
if flock -n locked true; then echo free; else echo held; fi`;

/** Sends no request of its own for longer than a lease, and then writes through the locked descriptor. */
const idleHolder = `cd /shared; exec 3>cut; flock 3; echo before | dd conv=fsync status=none >&3; touch cut.locked
sleep 135
error=$(echo after | dd conv=fsync status=none 2>&1 >&3); printf %s "$error" >cut.error; mv cut.error cut.done`;

/** Registers the tests of NFS locks. The lab must have n001 up. */
export function testLocks(rack: BootLab): void {
  const { lab, on, paths } = rack;
  longTest("a node keeps its NFS lock while the head restarts", timeLimit(600), async (t) => {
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

  longTest("an idle node keeps its NFS lock while its cable is out for 90 s", timeLimit(800), async () => {
    const at = (name: string): string => join(paths.shared, name);
    await on("n001", `setsid sh -c '${idleHolder}' >/dev/null 2>&1 </dev/null &`);
    await eventually("n001 has the lock", 60, async () => existsSync(at("cut.locked")) || undefined);
    expectSuccess(await lab("cut", "n001", "onboard/1"), ["lab cut"]);
    // The agent's last renewal of the lease can be 5 s old when a cut begins.
    await sleep(95_000);
    expectSuccess(await lab("reconnect", "n001", "onboard/1"), ["lab reconnect"]);
    await eventually("n001 has written", 200, async () => existsSync(at("cut.done")) || undefined);
    assert.equal(readFileSync(at("cut.done"), "utf8"), "");
    assert.equal(readFileSync(at("cut"), "utf8"), "before\nafter\n");
    await rack.waitForPhase("n001", 60, "up");
  });
}
