import assert from "node:assert/strict";
import { test } from "node:test";
import { type BootLab, expectSuccess } from "../../../support/lab/boot-lab.ts";
import { assertKexecBoot, currentBoot, waitUntilJoined } from "../../../support/lab/kexec-boot.ts";
import { timeLimit } from "../../../support/general/time-limit.ts";

/** Registers the tests of kexec. n001 must be up with systemd, and have its root on a bond. */
export function testFastReboots(rack: BootLab): void {
  const { on, provision } = rack;
  const long = timeLimit(900);

  async function fastReboot(): Promise<string> {
    await waitUntilJoined(rack, "n001");
    return expectSuccess(await provision("reboot", "n001", "--fast"), ["reboot"]).stderr;
  }

  test("systemd starts the next kernel without kexec-tools, and the bond comes up again", long, async () => {
    assert.doesNotMatch(await fastReboot(), /normal reboot/);
    await assertKexecBoot(rack, "n001", /debian-13/);
    assert.equal(await on("n001", "command -v kexec; systemctl show -P JobTimeoutUSec kexec.target"), "4min");
    assert.equal(await on("n001", "wc -w </sys/class/net/bond0/bonding/slaves"), "2");
  });

  test("a node whose kernel forbids kexec reboots normally, and the command says why", long, async () => {
    await on("n001", "echo 1 >/proc/sys/kernel/kexec_load_disabled");
    assert.match(await fastReboot(), /^n001: normal reboot instead of kexec: .*kexec_load_disabled$/m);
    assert.equal((await currentBoot(rack, "n001"))[0]?.kind, "offered");
  });
}
