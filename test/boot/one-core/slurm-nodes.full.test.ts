import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { GpuReport } from "../../../common/gpus.ts";
import { readIfExists } from "../../../server/base/os/files.ts";
import { loginUnitScript } from "../../support/slurm/slurm-logins.ts";
import { startSlurmRack, withoutCgroups } from "../../support/slurm/slurm-rack.ts";
import { until } from "../../support/general/until.ts";

// The real slurmctld, slurmd and sshd run in network namespaces. n1 has GPUs and a power switch, whose state is a file.
const rack = await startSlurmRack();
const { provision, slurm, shows, directory } = rack;
const processor = { fast: 2, efficient: 0 };
const gpus = [0, 1].map((minor): GpuReport => ({
  vendor: "nvidia",
  pciAddress: `0000:e${minor}:00.0`,
  pciId: "10de:20b0",
  model: "NVIDIA A100-SXM4-40GB",
  driver: "nvidia",
  deviceFile: `/dev/nvidia${minor}`,
}));
const powerProgram = `#!/bin/sh
[ ! -e ${directory}/broken ] || { echo "the outlet is broken" >&2; exit 1; }
if [ "$1" = status ]; then cat ${directory}/power-state; else printf "$1" >${directory}/power-state; fi
`;
const siteConf = `${withoutCgroups["slurm.conf"]}SuspendTimeout=5\nSlurmctldParameters=power_save_interval=1\n`;
let stopAgent: () => Promise<void>;

const nodeIs = (name: string, expected: RegExp): Promise<void> =>
  shows(expected, "sinfo", "-hN", "-n", name, "-o", "%T %E");
const powerIs = (state: string): Promise<void> =>
  until(`n1 is ${state}`, () => readIfExists(join(directory, "power-state")) === state);
const controllerFile = (name: string): string =>
  readIfExists(join(directory, "state/slurm/etc/slurm", name)) ?? "";
const submit = (...options: string[]): Promise<string> =>
  slurm("sbatch", "--parsable", "--output=/dev/null", "--chdir=/", "--wrap=exec sleep 600", ...options);

function startN1(count = 2, more = ""): Promise<void> {
  const devices = gpus.slice(0, count).map(({ deviceFile }, minor) => `mknod ${deviceFile} c 195 ${minor}\n`);
  return rack.startSlurmd("n1", processor, devices.join("") + more);
}

async function cancelAll(): Promise<void> {
  await slurm("scancel", "--partition=main");
  await shows(/^$/, "squeue", "-h");
}

before(async () => {
  rack.write("slurm.conf", siteConf);
  rack.write("power/outlet", powerProgram, 0o755);
  rack.write("power-state", "on");
  await provision("set-node", "n1", "--setting", "bmc.driver=command", "--setting", "bmc.command=outlet");
  stopAgent = await rack.report("n1", processor, gpus);
  await rack.report("n2", processor);
  await rack.enable("all");
});

after(() => rack.stop());

test("a new cluster enforces limits on memory and devices, unless that is turned off", async () => {
  assert.match(controllerFile("cgroup.conf"), /^ConstrainRAMSpace=yes$[^]*^ConstrainDevices=yes$/m);
  await rack.enable("--no-enforce-limits");
  await until("the limits are gone", () => controllerFile("cgroup.conf") === "ConstrainCores=yes\n");
  rack.write("cgroup.conf", withoutCgroups["cgroup.conf"]);
  await until(
    "the site's file applies",
    () => controllerFile("cgroup.conf") === withoutCgroups["cgroup.conf"],
  );
});

test("jobs get the GPUs that the agent has reported", async () => {
  await startN1();
  await rack.startSlurmd("n2", processor);
  await shows(/^n1 idle gpu:nvidia_a100-sxm4-40gb:2\nn2 idle \(null\)$/, "sinfo", "-hN", "-o", "%N %T %G");
  const visible = (gres: string): Promise<string> =>
    slurm(
      "srun",
      `--gres=${gres}`,
      "sh",
      "-c",
      "echo $(hostname) $CUDA_VISIBLE_DEVICES $ROCR_VISIBLE_DEVICES",
    );
  assert.equal(await visible("gpu:1"), "n1 0");
  assert.equal(await visible("gpu:nvidia_a100-sxm4-40gb:2"), "n1 0,1");
  await assert.rejects(visible("gpu:3"), /not available/);
});

test("a lost GPU ends no job, and leaves the node's line only when the change is accepted", async () => {
  // The simulated agent reports its hardware only when it starts.
  const reportGpus = async (count: number): Promise<void> => {
    await stopAgent();
    for (const action of ["off", "on"]) await provision("power", action, "n1");
    stopAgent = await rack.report("n1", processor, gpus.slice(0, count));
    await until(
      "gres.conf follows",
      () => controllerFile("gres.conf").match(/\/dev\/nvidia/g)?.length === count,
    );
  };
  const [running, queued] = [await submit("--gres=gpu:1"), await submit("--gres=gpu:2")];
  const jobs = new RegExp(`^${running} RUNNING\n${queued} PENDING$`);
  await shows(jobs, "squeue", "-h", "--sort=i", "-o", "%i %T");
  await reportGpus(1);
  await shows(/^gpu:\S+:2$/, "sinfo", "-hN", "-n", "n1", "-o", "%G");
  await shows(jobs, "squeue", "-h", "--sort=i", "-o", "%i %T");
  await cancelAll();
  await startN1(1);
  await nodeIs("n1", /^inval gres\/gpu count/);

  await provision("health", "accept", "n1");
  await until("the line follows", () => /Gres=gpu:\S+:1$/m.test(controllerFile("slurm.conf")));
  await startN1(1);
  await shows(/^idle gpu:\S+:1$/, "sinfo", "-hN", "-n", "n1", "-o", "%T %G");
  await reportGpus(2);
  await startN1();
  await shows(/^idle gpu:\S+:2$/, "sinfo", "-hN", "-n", "n1", "-o", "%T %G");
});

test("with restricted logins, a user gets in only while a job runs, and root always", async () => {
  await rack.enable("--restrict-logins");
  await shows(/PrologFlags += Alloc,Contain/, "scontrol", "show", "config");
  assert.match(await provision("render", "n1"), /provision-slurm-logins\.service/);
  await rack.onHead("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", "key");
  await startN1(
    2,
    `(cd /etc/pam.d; ${loginUnitScript("ExecStart")})
    : >${directory}/groups; touch /etc/security/provision-slurm-groups
    mount --bind ${directory}/groups /etc/security/provision-slurm-groups
    mkdir -p /run/sshd; sed -i '/^nobody:/s|/usr/sbin/nologin|/bin/sh|' /etc/passwd
    /usr/sbin/sshd -h ${directory}/key -o AuthorizedKeysFile=${directory}/key.pub -o StrictModes=no`,
  );
  const options = [
    "-F/dev/null",
    "-ikey",
    "-oStrictHostKeyChecking=no",
    "-oUserKnownHostsFile=/dev/null",
    "-oBatchMode=yes",
  ];
  const logIn = (user: string): Promise<string> =>
    rack.onHead("ssh", ...options, `${user}@10.77.0.11`, "id -un").catch(String);
  await until("root can log in", async () => (await logIn("root")) === "root");
  await nodeIs("n1", /^idle /);
  assert.match(await logIn("nobody"), /pam_slurm_adopt|No Slurm jobs/);
  await submit("-wn1", "--uid=nobody", "--gid=nogroup");
  await until("the user can log in", async () => (await logIn("nobody")) === "nobody");
  await cancelAll();
  assert.match(await logIn("nobody"), /pam_slurm_adopt|No Slurm jobs/);

  await rack.onHead("sh", "-c", "echo nogroup >groups");
  await until("a member of a listed group can log in", async () => (await logIn("nobody")) === "nobody");

  await provision("set-node", "n1", "--setting", "slurm.allowLogins=true");
  assert.doesNotMatch(await provision("render", "n1"), /provision-slurm-logins/);
  await provision("set-node", "n1", "--setting", "slurm.allowLogins=false");
  await rack.enable("--no-restrict-logins");
  await until("the controller has the change", () => !controllerFile("slurm.conf").includes("PrologFlags"));
  await startN1();
});

async function awaitSleep(): Promise<void> {
  await powerIs("off");
  await stopAgent();
  await rack.stopSlurmd("n1");
  await nodeIs("n1", /^idle~ /);
}

test("an idle node powers off without counting as a failure, and one without a BMC stays on", async () => {
  await rack.enable("--power-off-idle", "8s");
  await awaitSleep();
  await nodeIs("n2", /^idle /);
  const { stdout } = await rack.head.provision("slurm", "status");
  assert.match(stdout, /kept on \(no BMC\): n2\n[^]*n1: idle~ \(powered off\)/);
  const why = JSON.parse((await rack.head.provision("why", "n1", "--json")).stdout);
  assert.deepEqual([why.phase, why.steps.filter(({ state }) => state === "failed")], ["down", []]);
  assert.match(why.summary, /Slurm's power saving/);
});

test("a node that sleeps can be drained and released", async () => {
  await provision("drain", "n1", "--no-wait");
  await nodeIs("n1", /^drained~ provision/);
  await provision("undrain", "n1");
  await nodeIs("n1", /^idle~ /);
});

test("srun powers the node on and gets its GPU, also after a restart of the head", async () => {
  await rack.head.stop();
  await rack.head.start();
  await nodeIs("n1", /^idle~ /);
  // The test's nodes use the head's munged, whose directory is a new one now.
  await rack.startSlurmd("n2", processor);
  const job = slurm("srun", "--gres=gpu:1", "sh", "-c", "echo $(hostname) $CUDA_VISIBLE_DEVICES");
  await powerIs("on");
  stopAgent = await rack.report("n1", processor, gpus);
  await startN1();
  assert.equal(await job, "n1 0");
  await awaitSleep();
});

test("a node that does not power on is marked down, and its job goes elsewhere", async () => {
  rack.write("broken", "");
  const blocker = await submit("-wn2", "--exclusive");
  const job = await submit();
  await nodeIs("n1", /^down\S* provision: cannot power on/);
  assert.match((await rack.status()).problems.join(), /cannot power n1 on: .*the outlet is broken/);
  await slurm("scancel", blocker);
  await shows(/^PENDING$/, "squeue", "-h", "-j", job, "-o", "%T");
  // Slurm would delay a requeued job by two minutes.
  await slurm("scontrol", "update", `JobId=${job}`, "StartTime=now");
  await shows(/^RUNNING n2$/, "squeue", "-h", "-j", job, "-o", "%T %N");
  await cancelAll();
});

test("that node takes jobs again once it has booted", async () => {
  await startN1();
  await nodeIs("n1", /^idle /);
});
