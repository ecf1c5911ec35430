import assert from "node:assert/strict";
import { test } from "node:test";
import { type BootLab, eventually } from "../../support/lab/boot-lab.ts";

/** Writes a makefile on NFS and runs make at once, several times. Only a warning prints anything. */
const makeAtOnce = `cd "$(mktemp -d -p /shared)" && for round in 1 2 3 4 5; do echo 'all:;' >Makefile; make -s 2>&1; done; rm -r "$PWD"`;

/** Registers the tests of the clock of n001 in a running lab. */
export function testClock({ on }: BootLab): void {
  const state = (): Promise<string> => on("n001", "date; chronyc -n tracking; chronyc -n sources");

  test("a node waits for the head's time before it takes jobs or logins", async () => {
    const show = (property: string, units: string): string =>
      `systemctl show --value --property ${property} ${units}`;
    const times = await on(
      "n001",
      `${show("ActiveEnterTimestampMonotonic", "provision-clock")}
      ${show("InactiveExitTimestampMonotonic", "provision-agent ssh systemd-user-sessions")}`,
    );
    const [waited = 0, ...started] = times.split(/\s+/).map(Number);
    assert.ok(waited > 0 && started.length === 3 && started.every((each) => each >= waited), times);
  });

  // An overloaded host distorts single measurements, so this waits for the result. Without NTP, the clock would stay behind.
  test("a node whose clock is behind catches up with the head, and make does not warn", async () => {
    await on("n001", "date -s '-20 seconds'");
    await eventually(
      "make does not warn",
      180,
      async () => (await on("n001", makeAtOnce)) === "" || undefined,
      state,
    );
    const followsHead = async (): Promise<true | undefined> =>
      /^Reference ID.*\(10\.77\.0\.1\)$/m.test(await state()) || undefined;
    await eventually("chrony follows the head", 180, followsHead, state);
  });
}
