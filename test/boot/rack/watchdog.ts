import assert from "node:assert/strict";
import { test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";

/** Registers the tests of the watchdog that need no reboot. n001 must be up with systemd. */
export function testWatchdog({ on, provision }: BootLab): void {
  const feeder = (): Promise<string> =>
    on("n001", "sed -n 's/ 60 i6300ESB timer$//p' /run/provision/watchdog");

  test("the watchdog is fed by a process that neither NFS, load nor a lack of memory can stop", async () => {
    const script = `cd /proc/${await feeder()}; cat oom_score_adj; chrt -p \${PWD##*/}; grep VmLck status`;
    assert.match(await on("n001", script), /^-1000\n.*SCHED_FIFO\n.* 99\nVmLck:\s+[1-9]/);
    assert.match(
      expectSuccess(await provision("show-node", "n001"), []).stdout,
      /watchdog +i6300ESB timer, 60 s/,
    );
  });

  test("a killed feeder is replaced", async () => {
    const killed = await feeder();
    await on("n001", `kill -KILL ${killed}`);
    await eventually(
      "there is a new feeder",
      50,
      async () => ![killed, ""].includes(await feeder()) || undefined,
    );
  });

  test("a panic reboots the node, and waiting for the root neither panics it nor kills a service", async () => {
    assert.equal(
      await on("n001", "cd /proc/sys/kernel; cat panic panic_on_oops hung_task_panic"),
      "10\n1\n0",
    );
    const limits =
      "systemctl show -P WatchdogUSec systemd-journald systemd-networkd systemd-logind systemd-udevd";
    assert.match(await on("n001", limits), /^(?:(?:0|infinity)\s*){4}$/);
  });
}
