// Restores, and disks that hang or fill up, on two heads and a witness.
import assert from "node:assert/strict";
import { globSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import {
  createMachines,
  formPair,
  invite,
  type Machine,
  nodeNames,
} from "../support/standby/pair-machines.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { until } from "../support/general/until.ts";

const addNode = (machine: Machine, number: number): Promise<string> =>
  machine.run("add-node", `n${number}`, "--mac", `52:54:00:00:00:0${number}`);

async function startAsActive(head: Machine): Promise<void> {
  head.start();
  await head.waitFor("the restored head", ({ active, canFailOver }) => active === head.name && canFailOver);
}

test("a restore takes the newest backup of both heads, and either head can undo it", async (t) => {
  const machines = await createMachines(t);
  const { head1, head2 } = machines;
  await formPair(machines);
  await head1.run("backup");
  await head1.run("head", "handover");
  await addNode(head2, 2);
  await head2.run("backup");
  await head1.stop();
  const restored = await head1.run("restore");
  assert.match(restored, /^restored \S+ from head2\n.* 2 nodes/);
  assert.match(restored, /also replaces the data of head2/);
  await addNode(head2, 3);
  await startAsActive(head1);
  assert.deepEqual(await nodeNames(head1), ["n1", "n2"]);

  const kept = (head: Machine): string =>
    `${head.root}/${globSync("state/replaced-*/provision.db", { cwd: head.file("") })
      .toSorted()
      .at(-1)}`;
  assert.match(await head1.run("restore", "--dry-run", kept(head1)), / 3 nodes/);
  await head2.stop();
  const unasked = await head1.exec(
    "sh",
    "-c",
    `${join(import.meta.dirname, "../../scripts/provision")} restore --dry-run`,
  );
  assert.match(unasked.stderr, /warning: head2 may have newer backups/);
  await head2.run("restore", kept(head2));
  await startAsActive(head2);
  assert.deepEqual(await nodeNames(head2), ["n1", "n2", "n3"]);

  await head1.stop();
  writeFileSync(head1.file("state/provision.db"), "");
  assert.match(await head1.refuse("doctor"), /is empty\n.*loads the database from etcd/);
  assert.match(await head1.refuse("restore"), /would replace the data of head2/);
  head1.start();
  await head1.waitFor("the standby", ({ active, canFailOver }) => active === "head2" && canFailOver);
});

test("the first status after the witness's disk has hung names it", async (t) => {
  const machines = await createMachines(t);
  const { head1, witness } = machines;
  const [image, disk] = [join(temporaryDirectory(t), "disk"), witness.file("")];
  await execa("mkfs.ext4", ["-q", image, "2G"]);
  await execa("mount", ["-o", "loop", image, disk]);
  try {
    await formPair(machines, ["--takeover-seconds", "8"]);
    await execa("fsfreeze", ["--freeze", disk]);
    assert.equal((await head1.status()).canFailOver, false);
    await head1.waitFor("the cause", ({ problems }) =>
      problems.some(({ hint }) => /disk of witness/.test(hint ?? "")),
    );
    await execa("fsfreeze", ["--unfreeze", disk]);
    await head1.waitFor("the recovery", ({ canFailOver }) => canFailOver);
  } finally {
    await execa("fsfreeze", ["--unfreeze", disk], { reject: false });
    await execa("umount", ["--lazy", disk]);
  }
});

test("the only member serves while its etcd cannot run, and accepts changes again afterwards", async (t) => {
  const { head1 } = await createMachines(t);
  await invite(head1, "--address", "10.77.0.2");
  await head1.waitFor("the first member", ({ active }) => active === "head1");
  // etcd exits on a full disk, at a time that depends on what it has allocated before.
  mkdirSync(head1.file("bin"));
  writeFileSync(head1.file("bin/etcd"), "#!/bin/sh\necho no space left on device >&2\nexit 1\n", {
    mode: 0o755,
  });
  await head1.exec(
    "sh",
    "-c",
    'for p in $(ip netns pids "$(ip netns identify)"); do grep -qx etcd /proc/$p/comm && kill -9 $p; done',
  );
  await head1.waitFor("the problem", ({ problems }) =>
    problems.some(({ message }) => /no space left/.test(message)),
  );
  await until("the failed heartbeat", () => head1.log().includes("a write to etcd has failed"));
  assert.match(await head1.refuse("add-node", "n2"), /cannot write to its etcd.*\n.*free up space/);
  assert.deepEqual(await nodeNames(head1), ["n1"]);
  rmSync(head1.file("bin/etcd"));
  await until("a change", () => addNode(head1, 2).then(Boolean, () => false));
  assert.doesNotMatch(head1.log(), /the head has stepped down/);
});
