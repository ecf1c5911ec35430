import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { after, before, test } from "node:test";
import { startSlurmRack } from "../../support/slurm/slurm-rack.ts";
import { until } from "../../support/general/until.ts";

// The real slurmctld runs in a network namespace, and gets what administrators write.
const rack = await startSlurmRack();
const { head, provision, slurm, shows, write } = rack;
const batch = "PartitionName=main Nodes=n[1-2] Default=YES\n";
const submit = (...options: string[]): Promise<string> =>
  slurm("sbatch", "--parsable", "--output=/dev/null", "--wrap=true", ...options);
let queuedJob = "";

/** Waits until the controller runs, and its configuration has this problem or none. */
async function runsWith(problem?: RegExp): Promise<void> {
  const holds = async (): Promise<boolean> => {
    await sleep(400);
    const { controller, problems } = await rack.status();
    const found = problems.filter((each) => !each.startsWith("accounts.enabled")).join("\n");
    return controller.running && (problem ?? /^$/).test(found);
  };
  await until(String(problem), holds).catch(async (cause: unknown) => {
    throw new Error(JSON.stringify(await rack.status()), { cause });
  });
}

async function refuses(expected: RegExp, ...words: string[]): Promise<void> {
  const { exitCode, stderr } = await head.provision(...words);
  assert.notEqual(exitCode, 0);
  assert.match(stderr, expected);
}

before(() => rack.enable("all"));
after(() => rack.stop());

test("PartitionName=DEFAULT applies to the partition main", async () => {
  write("slurm.conf", "PartitionName=DEFAULT MaxTime=2-0\n");
  await shows(/^main\* 2-00:00:00$/, "sinfo", "-h", "-o", "%P %l");
  queuedJob = await submit();
});

test("the running controller learns the name of a new login node", async () => {
  await provision("add-node", "login1", "--ip", "10.77.0.50", "--setting", "slurm.role=submit");
  const hosts = join(rack.directory, "state/slurm/etc/hosts");
  await until("the controller has the name", () =>
    /^10\.77\.0\.50 login1$/m.test(readFileSync(hosts, "utf8")),
  );
  await provision("remove-node", "login1");
});

test("a file that stops the controller is reported, and reaches no node", async () => {
  write("slurm.conf", `${batch}PartitionName=typo Nodes=n[1-9]\n`);
  await runsWith(/last good configuration is in use.*Invalid node names in partition typo/);
  assert.match((await head.provision("status")).stdout, /Slurm: .*Invalid node names/);
  assert.match((await head.provision("doctor")).stdout, /slurm .*Invalid node names/);
  const rendered = await provision("render", "n1");
  assert.match(rendered, /MaxTime=2-0/);
  assert.doesNotMatch(rendered, /typo/);
});

test("the last good file survives a restart of the head, and the inventory still applies", async () => {
  await head.stop();
  await provision("add-node", "n3");
  await head.start();
  await runsWith(/Invalid node names in partition typo/);
  assert.equal(await slurm("sinfo", "-h", "-o", "%P %l %N"), "main* 2-00:00:00 n[1-3]");
});

test("disable waits for the controller of a head that has just started", async () => {
  await head.stop();
  await head.start();
  await refuses(/1 job in Slurm would be lost/, "slurm", "disable", "--dry-run");
});

test("a change of the inventory that would stop the controller is refused", async () => {
  write("slurm.conf", `${batch}NodeSet=big Nodes=n3\nPartitionName=big \\\n  Nodes=big\n`);
  await runsWith();
  await refuses(/cannot take n2 out of Slurm while .*slurm\.conf names it/, "remove-node", "n2");
  await refuses(/cannot take n3 out/, "slurm", "disable", "n3");
  await refuses(/Slurm reserves that name/, "add-node", "default");
  await refuses(/already defines big/, "add-node", "big");
  await refuses(/Slurm rejects .*Wieght/, "set-node", "n1", "--setting", "slurm.parameters=Wieght=3");
  write("cluster.yaml", "version: 1\nnodes:\n  n[1-2]: {}\n");
  for (const command of ["plan", "apply"])
    await refuses(/cannot take n3 out/, command, join(rack.directory, "cluster.yaml"));
  await provision("slurm", "disable", "--discard-jobs", "--dry-run");
});

test("the controller gets the site's further files", async () => {
  write("slurm.conf", `${batch}JobSubmitPlugins=lua\n`);
  await runsWith(/job_submit\.lua/);
  const filter = `function slurm_job_submit(job) job.comment = "filtered"; return slurm.SUCCESS end
function slurm_job_modify() return slurm.SUCCESS end\n`;
  write("job_submit.lua", filter);
  write("topology.conf", "SwitchName=leaf Nodes=n[1-3]\n");
  write("slurm.d/hooks/start.sh", "#!/bin/sh\n", 0o755);
  const lines =
    "JobSubmitPlugins=lua\nTopologyPlugin=topology/tree\nPrologSlurmctld=/etc/slurm/hooks/start.sh\n";
  write("slurm.conf", batch + lines);
  await shows(/SwitchName=leaf/, "scontrol", "show", "topology");
  await runsWith();
  assert.match(await provision("render", "n1"), /\/etc\/slurm\/hooks\/start\.sh/);

  write("job_submit.lua", "function (");
  await runsWith(/job_submit\.lua:1/);
  assert.equal(await slurm("squeue", "-h", "-j", await submit(), "-o", "%k"), "filtered");
  rmSync(join(rack.directory, "job_submit.lua"));
});

test("the cluster can be renamed", async () => {
  write("slurm.conf", `${batch}ClusterName=Orchard\n`);
  await shows(/ClusterName += orchard/, "scontrol", "show", "config");
  await runsWith();
});

test("an accounting server that does not respond does not stop the controller", async () => {
  const identity = (): string => readFileSync(join(rack.directory, "state/slurm/queue/clustername"), "utf8");
  const before = identity();
  const accounting = "AccountingStorageType=accounting_storage/slurmdbd\nAccountingStorageHost=10.77.0.12\n";
  write("slurm.conf", `${batch}ClusterName=Orchard\n${accounting}`);
  await runsWith(/last good configuration is in use.*10\.77\.0\.12/);
  assert.equal(identity(), before);
});

test("other mistakes that administrators report are explained", async () => {
  const mistakes = [
    ["PartitionName=later Nodes=missing-set", /Invalid node names in partition later/],
    ["NodeName=n1 CPUs=64", /Duplicated NodeName n1/],
    ["PartitionName=main Nodes=n1", /duplicate entry for partition main/],
    ["KillWait=5 SlurmUser=slurm", /SlurmUser cannot be set/],
  ] as const;
  for (const [line, problem] of mistakes) {
    write("slurm.conf", `${batch}${line}\n`);
    await runsWith(problem);
  }
});

test("empty partitions and a log file work", async () => {
  const empty = 'PartitionName=none Nodes=""\nNodeSet=gpus Feature=gpu\nPartitionName=gpu Nodes=gpus\n';
  write("slurm.conf", `${batch}${empty}SlurmctldLogFile=/var/log/slurm/slurmctld.log\n`);
  await shows(/^gpu 0\nmain 2\nnone 0$/, "sinfo", "-h", "--sort=P", "-o", "%R %D");
  await runsWith();
});

test("a partition named default leaves the partition main", async () => {
  write("slurm.conf", "PartitionName=default Nodes=ALL Default=YES\n");
  await shows(/^main\* n\[1-3\]$/, "sinfo", "-h", "-o", "%P %N");
});

test("select/linear starts without further lines", async () => {
  write("slurm.conf", `${batch}SelectType=select/linear\n`);
  await shows(/select\/linear/, "scontrol", "show", "config");
});

test("the queue has survived all of this", async () => {
  assert.equal(await slurm("squeue", "-h", "-j", queuedJob, "-o", "%T"), "PENDING");
});

test("main keeps its jobs when the site defines its first partition, and goes when it is empty", async () => {
  const partitions = ["sinfo", "-h", "--sort=P", "-o", "%R %a"];
  write("slurm.conf", "");
  await shows(/select\/cons_tres/, "scontrol", "show", "config");
  write("slurm.conf", "PartitionName=batch Nodes=ALL Default=YES\n");
  await shows(/^batch up\nmain drain$/, ...partitions);
  assert.equal(await slurm("squeue", "-h", "-j", queuedJob, "-o", "%T %P"), "PENDING main");
  await slurm("scancel", queuedJob);
  await shows(/^batch up$/, ...partitions);
});

test("job IDs do not repeat after the queue is lost", async () => {
  await head.stop();
  rmSync(join(rack.directory, "state/slurm/queue"), { recursive: true });
  await head.start();
  await runsWith();
  assert.equal(await submit(), "200000");
});
