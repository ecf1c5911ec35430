import assert from "node:assert/strict";
import type { ImageVersion } from "../../../server/state/model/image.ts";
import { type BootLab, eventually, expectSuccess, waitForNoFindings } from "../lab/boot-lab.ts";
import { labJobs } from "../lab/lab-jobs.ts";
import { jobUser } from "../migration/migration-job.ts";
import type { PrivateStore } from "./private-store.ts";

// Checks that every node of an imported image must pass.

export async function importTree(
  { run }: PrivateStore,
  name: string,
  source: string,
): Promise<{ version: ImageVersion; notes: string[] }> {
  const words = ["import-image", name, source, "--json"];
  return JSON.parse(expectSuccess(await run(words), words).stdout);
}

export async function assertNoFailedUnit(rack: BootLab, node: string): Promise<void> {
  const { on } = rack;
  const state = await on(node, "systemctl is-system-running --wait; systemctl --failed --no-legend");
  assert.equal(state, "running", await on(node, "journalctl -b -p warning --no-pager | tail -n 40"));
  await waitForNoFindings(rack, node);
}

export async function assertRunsJob(rack: BootLab, node: string): Promise<void> {
  const jobs = labJobs(rack);
  await jobs.prepare([node]);
  const script = "id -u; uname -n";
  const { stdout, stderr } = await jobs.run("mexec", ["-n", node, "-C", jobs.directory, "sh", "-c", script]);
  assert.equal(stdout, `${jobUser.uid}\n${node}`, stderr);
}

export async function assertGetsLiveUpdate({ provision, on, nodeOf }: BootLab, node: string): Promise<void> {
  const settings = ["content=live", "reload=sshd.service"].flatMap((each) => [
    "--setting",
    `files./etc/site-note.${each}`,
  ]);
  expectSuccess(await provision("set-node", node, ...settings), settings);
  await eventually(`${node} has reloaded sshd`, 120, async () => {
    const log = await on(node, "journalctl -b -u provision-agent -o cat");
    return (
      (log.includes("restart sshd.service") && (await nodeOf(node)).updates?.behind === false) || undefined
    );
  });
  assert.equal(await on(node, "cat /etc/site-note"), "live");
  assert.deepEqual((await nodeOf(node)).updates, { behind: false, rebootFor: [], errors: [] });
}
