import assert from "node:assert/strict";
import { test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { longTest } from "../../support/general/long-test.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/** Declares the tests of everyday administration. The lab must have n001 and n002 up, and they are up again afterwards. */
export function testAdministration({ provision, on, waitForPhase, eventsOf }: BootLab): void {
  const run = async (...words: string[]): Promise<string> =>
    expectSuccess(await provision(...words), words).stdout;

  test("exec runs a command as root on every node", async () => {
    assert.match(await run("exec", "n001,n002", "id -un"), /^-+\nn\[001-002\] \(2\)\n-+\nroot$/);
  });

  longTest("a node takes a time zone and a locale while it runs", timeLimit(600), async () => {
    const script = "date +%z; cat /etc/default/locale";
    const shows = (text: string): Promise<true> =>
      eventually(
        text,
        60,
        async () => (await on("n001", script)) === text || undefined,
        () => on("n001", script),
      );
    await run("set-node", "n001", "--setting", "timezone=Asia/Tokyo", "--setting", "locale=C.utf8");
    await shows("+0900\nLANG=C.utf8");
    assert.equal(await on("n001", "timedatectl show --value --property Timezone"), "Asia/Tokyo");
    await run("set-node", "n001", "--unset", "timezone", "--setting", "locale=C.UTF-8");
    await shows("+0000\nLANG=C.UTF-8");
    await run("set-node", "n001", "--unset", "locale");
  });

  longTest("a node shuts down by its power button, and restarts after a reset", timeLimit(2400), async () => {
    assert.match(await run("power", "shutdown", "n002"), /n002 +shut down/);
    const kinds = (await eventsOf("n002")).map(({ kind }) => kind);
    assert.ok(kinds.lastIndexOf("stopping") > kinds.lastIndexOf("up"), kinds.join());
    await run("power", "on", "n002");
    await waitForPhase("n002", 300, "starting", "root");
    assert.match(await run("power", "reset", "n002"), /n002 +reset/);
    await waitForPhase("n002", 120, "offered", "loader", "script", "kernel", "initrd", "overlay");
    await waitForPhase("n002", 480, "up");
  });
}
