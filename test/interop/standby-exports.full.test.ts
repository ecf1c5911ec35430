/** Heads with NFS-Ganesha that lack the files of /shared. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { createRack } from "../support/network/netns.ts";
import { createMachines, formPair, type Machine, patientTakeover } from "../support/standby/pair-machines.ts";

const exportsShared = (head: Machine): boolean =>
  readFileSync(head.file("state/nfs/ganesha.conf"), "utf8").includes(`${head.root}/shared`);

test(
  "only the head with the files exports them, and leaving it needs consent or a cure",
  timeLimit(900),
  async (t) => {
    const machines = await createMachines(t, "nfs: { backend: ganesha }");
    const { head1, head2 } = machines;
    const refusal = /only this head has the files in \S+\/shared[^]*sharedSource[^]*--allow-local-exports/;
    assert.match(await head1.refuse("head", "invite", "--address", "10.77.0.2"), refusal);
    await formPair(machines, [...patientTakeover, "--allow-local-exports"]);
    assert.match(await head2.refuse("head", "handover"), refusal);

    await head1.run("head", "handover", "--allow-local-exports");
    assert.ok(!exportsShared(head2));
    assert.match(await head2.refuse("status", "--check"), /not exported: \S+ has its files on another head/);
    await head2.waitFor("the standby", ({ canFailOver }) => canFailOver);
    await head2.run("head", "handover");
    assert.ok(exportsShared(head1));

    await head1.waitFor("the standby", ({ canFailOver }) => canFailOver);
    const file = head1.file("etc/provision.yaml");
    writeFileSync(file, readFileSync(file, "utf8").replace(/^sharedDirectory: .*/m, "sharedDirectory: none"));
    await head1.run("head", "handover");
    assert.doesNotMatch(await head2.run("render", "n1", "--file", "/etc/fstab"), / \/shared /);
    assert.doesNotMatch(await head2.run("status"), /not exported/);
  },
);

test("a single head leaves out an export whose file system is missing, until that is mounted", async (t) => {
  const rack = await createRack({ clients: [] });
  t.after(rack.dispose);
  const directory = temporaryDirectory(t);
  const shared = join(directory, "data");
  mkdirSync(shared);
  const head = createHeadProcess(rack, directory, { nfsBackend: "ganesha", sharedDirectory: shared });
  const isExported = (): boolean =>
    readFileSync(join(directory, "state/nfs/ganesha.conf"), "utf8").includes(shared);
  const mount = ["mount", "-t", "tmpfs", "tmpfs", shared];
  // Each start of the head has its own mounts.
  await head.start({ prefix: ["sh", "-c", `${mount.join(" ")} && exec "$@"`, "sh"] });
  assert.ok(isExported());
  await head.stop();
  await head.start();
  assert.ok(!isExported());
  const { pid, problems } = JSON.parse((await head.provision("status", "--json")).stdout);
  assert.ok(problems.some(({ kind }) => kind === "substitute"));
  await execa("nsenter", ["--mount", "--target", String(pid), ...mount]);
  await until("the export", isExported);
  await head.stop();
});
