import assert from "node:assert/strict";
import { test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { asUserInShared } from "./members.ts";

/** Registers the test of `provision rotate`, for a lab whose nodes n001 and n002 are up. */
export function testRotation({ on, provision, nodeOf }: BootLab): void {
  const hostKey = async (): Promise<string> => (await nodeOf("n002")).sshHostKey.split(" ")[1] ?? "";

  test("a job and its login run through the rotation of the host key, the gossip key and the authority", async () => {
    const old = await hostKey();
    const script = "touch /tmp/rotating; until [ -e /tmp/rotated ]; do sleep 2; done; echo finished";
    // The login to n002 stays open while its SSH server reloads.
    const job = on("n002", asUserInShared(`mexec -n n001 sh -c '${script}'`));
    try {
      await eventually(
        "the job runs",
        60,
        async () => (await on("n001", "ls /tmp/rotating || true")) || undefined,
      );
      const commands = [["host-key", "n002"], ["gossip-key"], ["authority"]];
      await Promise.all(
        commands.map(async (words) => expectSuccess(await provision("rotate", ...words), words)),
      );
    } finally {
      await on("n001", "touch /tmp/rotated");
    }
    assert.equal(await job, "finished");

    const fresh = await hostKey();
    assert.notEqual(fresh, old);
    // The lab's ssh accepts only the key in the inventory, so this login shows that sshd has the new one.
    assert.equal(await on("n002", asUserInShared("mexec -n n001 hostname")), "n001");
    assert.equal(
      await on("n001", "ssh-keygen -qF n002 -f /etc/ssh/ssh_known_hosts | cut -d ' ' -f 3"),
      fresh,
    );
  });
}
