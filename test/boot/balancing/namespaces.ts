import assert from "node:assert/strict";
import { afterEach, test } from "node:test";
import { type BootLab, eventually } from "../../support/lab/boot-lab.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";
import { killMigratables } from "../../support/migration/migration-job.ts";

/** Registers the tests that need a node's kernel, with pre-dumps, NFS and autofs, for a lab with the nodes n001 and n002. */
export function namespaceTests(cluster: BootLab): void {
  const jobs = labJobs(cluster);
  afterEach(killMigratables);

  test("a user's job keeps its /proc across moves, and follows the node's automounts", async (t) => {
    await jobs.prepare(["n001", "n002"]);
    const job = await jobs.start("-n", "n001", "bash");
    const run = async (command: string): Promise<string> => {
      const start = job.stdout().length;
      job.child.stdin.write(`{ ${command}\n} 2>&1; echo END\n`);
      const output = await eventually(`${command} ends`, 120, async () =>
        job.stdout().slice(start).endsWith("END\n") ? job.stdout().slice(start) : undefined,
      );
      return output.slice(0, -"END\n".length).trim();
    };
    // The variable makes the job large enough for a pre-dump.
    const pid = await run("printf -v large %12000000s; exec 5>>namespaces.log; echo $$");
    for (const node of ["n002", "n001"]) {
      const { stdout, stderr } = await jobs.run("mexec", ["--migrate", job.id, node]);
      assert.match(stdout, /^moved /, stderr);
      t.diagnostic(stdout);
      assert.equal(
        await run("echo $$ ${#large}; cat /proc/$$/comm /proc/1/comm"),
        `${pid} 12000000\nbash\nmexec-init`,
      );
      assert.ok(Number(await run("sh -c 'echo $$'")) > 300);

      const share =
        '-t "$(findmnt -no FSTYPE /shared)" -o "$(findmnt -no OPTIONS /shared)" "$(findmnt -no SOURCE /shared)"';
      await cluster.on(node, `systemd-mount --automount=yes ${share} /mnt/automount`);
      assert.equal(await run("ls /mnt/automount/jobs/namespaces.log >/dev/null"), "");
      await cluster.on(node, "systemd-umount /mnt/automount");
      assert.equal(await run("grep /mnt/automount /proc/mounts"), "");
    }
    job.child.stdin.end("exit 7\n");
    assert.equal(await job.ended, 7);
  });
}
