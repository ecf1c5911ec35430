import assert from "node:assert/strict";
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { readIfExists } from "../../../server/os/files.ts";
import { startSlurmRack } from "../../support/slurm-rack.ts";
import { until } from "../../support/until.ts";

// The real slurmctld and its munged run on the head. n1 runs the real slurmd, with a munged of its own.
const rack = await startSlurmRack();
const { directory, provision, slurm, shows, write } = rack;
const at = (name: string): string => join(directory, name);
const giveKeyToNode = (): void => copyFileSync(at("state/slurm/etc/munge/munge.key"), at("n1.key"));

/** Restarts munged and slurmd, as provision-slurm.service does, until the file `stop` exists. */
const nodeScript = `umount /run/munge; cd ${directory}
until [ -e stop ]; do
  /usr/sbin/munged -F --force --key-file=n1.key --pid-file=/run/munged.pid --seed-file=/run/seed 2>>n1.log & munged=$!
  until munge -n >n1.credential 2>/dev/null; do sleep 0.1; done
  /usr/sbin/slurmd -D -N n1 >>n1.log 2>&1 & slurmd=$!
  until rm restart 2>/dev/null; do sleep 0.2; done
  kill $slurmd; wait $slurmd; kill $munged; wait $munged
done; true`;

after(() => rack.stop());

test("jobs survive a new MUNGE key, even if they end while their node still has the old one", async () => {
  write(
    "slurm.conf",
    "ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\nSlurmdParameters=config_overrides\n",
  );
  write("cgroup.conf", "CgroupPlugin=disabled\n");
  await rack.report("n1", { fast: 2, efficient: 0 });
  await rack.enable();
  await shows(/^n1 4$/m, "sinfo", "-hN", "-o", "%N %c");
  giveKeyToNode();
  const node = rack.runOn("n1", nodeScript);
  await shows(/^idle$/, "sinfo", "-h", "-n", "n1", "-o", "%T");
  const submit = (name: string): Promise<string> => {
    const script = `touch ${name}.started; until [ -e ${name}.release ]; do sleep 0.2; done; echo finished`;
    return slurm("sbatch", "--parsable", "--mem=10", "-wn1", `--output=${name}.out`, `--wrap=${script}`);
  };
  const ids = [await submit("early"), await submit("late")];
  await until("both jobs run", () => existsSync(at("early.started")) && existsSync(at("late.started")));

  // The simulated agent of n1 takes no live updates, so the test gives the node its key.
  const forced = await rack.head.provision("rotate", "munge-key", "--force");
  assert.match(forced.stdout, /the MUNGE key: done.*\n {2}n1: .*a reboot is needed/);
  const decoded = await rack.runOn("n2", `unmunge <${at("n1.credential")} 2>&1; true`);
  assert.match(decoded.stdout, /Invalid credential/);
  write("early.release", "");
  await until("the first job ends", () => readIfExists(at("early.out"))?.includes("finished") === true);
  await shows(/^RUNNING\nRUNNING$/, "squeue", "-h", "-o", "%T");

  giveKeyToNode();
  write("restart", "");
  await shows(/JobState=COMPLETED[^]*Restarts=0[^]*ExitCode=0:0/, "scontrol", "show", "job", ids[0] ?? "");
  write("late.release", "");
  await shows(/JobState=COMPLETED[^]*Restarts=0[^]*ExitCode=0:0/, "scontrol", "show", "job", ids[1] ?? "");
  assert.equal(await slurm("srun", "-wn1", "--mem=10", "hostname"), "n1");
  assert.match(await provision("history"), /finish the rotation of the MUNGE key/);
  write("stop", "");
  write("restart", "");
  await node;
});
