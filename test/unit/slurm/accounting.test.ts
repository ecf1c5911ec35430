import assert from "node:assert/strict";
import { test } from "node:test";
import { slurmdbdConf } from "../../../server/slurm/accounting/slurmdbd.ts";
import { serveHead } from "../../support/served-head.ts";

test("the site's lines for slurmdbd keep their line numbers", () => {
  assert.match(slurmdbdConf("# mine\nPurgeJobAfter=24months"), /^# mine\nPurgeJobAfter=24months\nAuthType=/);
});

test("the site cannot redirect slurmdbd", () => {
  assert.throws(
    () => slurmdbdConf("storagehost=db\nInclude more.conf"),
    /StorageHost, Include cannot be set/,
  );
});

test("archive files are refused, because their records would be lost", () => {
  assert.throws(
    () => slurmdbdConf("ArchiveJobs=Yes\nPurgeJobAfter=1month"),
    /ArchiveJobs cannot be turned on/,
  );
  assert.doesNotThrow(() => slurmdbdConf("ArchiveJobs=no"));
});

test("an option is refused while the site's slurm.conf has its own solution", async (t) => {
  const { core, write } = await serveHead(t);
  write("slurm.conf", "AccountingStorageHost=elsewhere\nResumeProgram=/etc/slurm/resume\n");
  for (const [options, hint] of [
    [{ accounting: true }, /remove AccountingStorageHost/],
    [{ powerOffIdleSeconds: 60 }, /remove ResumeProgram/],
  ] as const)
    await assert.rejects(core.useCases.slurm.enable(options, { user: "root", command: "slurm enable" }), {
      hint,
    });
  assert.equal(core.slurm.setup, undefined);
});
