import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { readIfExists } from "../../../server/base/os/files.ts";
import { documentedCommands, mpiWalkThrough } from "../../support/installation/documented-commands.ts";
import { mpiProgram, twoRanks } from "../../support/slurm/mpi-program.ts";
import { startSlurmRack, withoutCgroups } from "../../support/slurm/slurm-rack.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { until } from "../../support/general/until.ts";

// The real slurmctld and two real slurmd run in network namespaces. n1 has efficiency cores.
const rack = await startSlurmRack();
const { provision, slurm, shows } = rack;
const processors = { n1: { fast: 2, efficient: 2 }, n2: { fast: 2, efficient: 0 } };
const siteConf = `${withoutCgroups["slurm.conf"]}SlurmdTimeout=9\n`;

const submit = (...options: string[]): Promise<string> =>
  slurm("sbatch", "--parsable", "--output=/dev/null", "--wrap=exec sleep 600", ...options);
const jobsAre = (expected: RegExp, format = "%i %T %N"): Promise<void> =>
  shows(expected, "squeue", "-h", "--sort=i", "-o", format);
const nodeIs = (name: string, expected: RegExp): Promise<void> =>
  shows(expected, "sinfo", "-hN", "-n", name, "-o", "%T %E");

async function restartSlurmds(): Promise<void> {
  for (const [name, processor] of Object.entries(processors)) await rack.startSlurmd(name, processor);
}

async function cancelAll(): Promise<void> {
  await slurm("scancel", "--user=root");
  await jobsAre(/^$/);
}

before(async () => {
  // Release 0.2.0 had this SelectTypeParameters.
  rack.write("slurm.conf", `${siteConf}SelectTypeParameters=CR_Core\n`);
  rack.write("cgroup.conf", withoutCgroups["cgroup.conf"]);
  for (const [name, processor] of Object.entries(processors)) await rack.report(name, processor);
  await rack.enable("all");
  await restartSlurmds();
});

after(() => rack.stop());

test("a node with efficiency cores offers all its threads", async () => {
  await shows(/^n1 idle 6\nn2 idle 4$/, "sinfo", "-hN", "-o", "%N %T %c");
});

test("running and queued jobs survive the change to reserved memory", async () => {
  const [running, queued] = [await submit("-wn2", "-c4"), await submit("-wn2", "-c4")];
  const both = new RegExp(`^${running} RUNNING n2\n${queued} PENDING $`);
  await jobsAre(both);
  rack.write("slurm.conf", siteConf);
  await shows(/CR_CORE_MEMORY/, "scontrol", "show", "config");
  await jobsAre(both);
  await slurm("scancel", running);
  await jobsAre(new RegExp(`^${queued} RUNNING n2$`));
  await cancelAll();
  await restartSlurmds();
});

test("jobs share a node by default, but not the same memory", async () => {
  await submit("-wn2", "--array=1-2");
  await submit("-wn1", "--array=1-2", "--mem=1500M");
  await jobsAre(/^RUNNING n2\nRUNNING n2\n(?:PENDING \nRUNNING n1|RUNNING n1\nPENDING )$/, "%T %N");
  await cancelAll();
  assert.equal(
    (await slurm("srun", "-n10", "hostname")).split("\n").length,
    10,
    "every CPU has its default memory",
  );
});

test("plain srun on the head starts one MPI program on two nodes", async () => {
  rack.write("ranks.c", mpiProgram);
  await rack.runOn("n1", `cd ${rack.directory} && mpicc -o ranks ranks.c`);
  assert.deepEqual((await slurm("srun", "-N2", "./ranks")).split("\n").toSorted(), twoRanks);
});

test("the manual's MPI program compiles and runs", async () => {
  const [compile = "", start = ""] = documentedCommands(mpiWalkThrough)
    .filter((command) => command.includes("srun"))
    .map((command) => command.replace(/^su - ada -c '(.*?)'/, "sh slurm/client $1"));
  await rack.onHead("sh", "-c", compile);
  assert.deepEqual((await rack.onHead("sh", "-c", start)).split("\n").toSorted(), [
    "rank 0 of 2",
    "rank 1 of 2",
  ]);
});

test("drain --now cancels only the elements of an array that run on the node", async () => {
  // The last element has the array's own ID.
  const id = await submit("--array=0-1", "--exclusive");
  await jobsAre(/^RUNNING\nRUNNING$/, "%T");
  const last = await slurm("squeue", "-h", "-j", `${id}_1`, "-o", "%N");
  await provision("drain", last, "--now", "--timeout", `${scaled(60)}`);
  await jobsAre(new RegExp(`^${id}_0 RUNNING n\\d$`));
  await provision("undrain", last);
  await cancelAll();
});

test("drain --now cancels only the component of a heterogeneous job that runs on the node", async () => {
  rack.write("het.sh", "#!/bin/sh\n#SBATCH -wn1\n#SBATCH hetjob\n#SBATCH -wn2\nexec sleep 600\n");
  await shows(/^idle\nidle$/, "sinfo", "-hN", "-o", "%T");
  const id = await slurm("sbatch", "--parsable", "--output=/dev/null", "het.sh");
  await jobsAre(/^RUNNING\nRUNNING$/, "%T");
  await provision("drain", "n2", "--now", "--timeout", `${scaled(60)}`);
  await jobsAre(new RegExp(`^${id}\\+0 RUNNING n1$`));
  await provision("undrain", "n2");
  await cancelAll();
});

test("a drain that Slurm sets right after undrain stays", async () => {
  rack.write("slurm.d/epilog", "#!/bin/sh\nexit 1\n", 0o755);
  rack.write("slurm.conf", `${siteConf}Epilog=/etc/slurm/epilog\n`);
  await shows(/Epilog\S* += \/etc\/slurm\/epilog/, "scontrol", "show", "config");
  await restartSlurmds();
  await submit("-wn1");
  await jobsAre(/RUNNING n1/);
  await provision("drain", "n1", "--no-wait");
  await nodeIs("n1", /^draining provision/);
  await provision("undrain", "n1");
  await nodeIs("n1", /^(?:mixed|allocated) /);
  await cancelAll();
  await nodeIs("n1", /^drained Epilog error/);
  rack.write("slurm.conf", siteConf);
  await shows(/^(?![^]*\/etc\/slurm\/epilog)Configuration/, "scontrol", "show", "config");
  await restartSlurmds();
  await shows(/SlurmdStartTime=\d/, "scontrol", "show", "node", "n1");
  await slurm("scontrol", "update", "NodeName=n1", "State=RESUME");
  assert.equal(await slurm("srun", "-wn1", "hostname"), "n1");
});

test("a drain is released after the node was down and the head has restarted", async () => {
  await provision("drain", "n2", "--timeout", `${scaled(60)}`);
  await rack.stopSlurmd("n2");
  await nodeIs("n2", /provision drain or reboot : Not responding/);
  await rack.head.stop();
  await provision("undrain", "n2");
  await rack.head.start();
  await restartSlurmds();
  await nodeIs("n2", /^idle /);
});

test("a drain is released once the node's line matches its hardware again", async () => {
  const smaller = { fast: 1, efficient: 0 };
  await provision("drain", "n2", "--timeout", `${scaled(60)}`);
  await rack.startSlurmd("n2", smaller);
  await nodeIs("n2", /^inval Low /);
  await provision("undrain", "n2");
  await provision("set-node", "n2", "--setting", "slurm.parameters=CPUs=2");
  await shows(/^2$/, "sinfo", "-hN", "-n", "n2", "-o", "%c");
  await rack.startSlurmd("n2", smaller);
  await nodeIs("n2", /^idle /);
});

test("a node whose GPU was missing takes jobs once gres.conf lists it", async () => {
  const writeGresConf = async (text: string): Promise<void> => {
    rack.write("gres.conf", text);
    const copy = join(rack.directory, "state/slurm/etc/slurm/gres.conf");
    await until("the controller has the file", () => readIfExists(copy) === text);
  };
  await writeGresConf("AutoDetect=off\n");
  await provision("set-node", "n1", "--setting", "slurm.parameters=Gres=gpu:1");
  await shows(/^gpu:1/, "sinfo", "-hN", "-n", "n1", "-o", "%G");
  await rack.startSlurmd("n1", processors.n1);
  await nodeIs("n1", /^inval gres\/gpu count/);
  await writeGresConf("NodeName=n1 Name=gpu File=/dev/zero\n");
  await rack.startSlurmd("n1", processors.n1);
  await nodeIs("n1", /^idle /);
  assert.equal(await slurm("srun", "--gres=gpu:1", "hostname"), "n1");
});
