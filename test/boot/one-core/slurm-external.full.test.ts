import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { uptime } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { JobStatusResponse } from "../../../server/state/model/responses/jobs.ts";
import { listFromHead } from "../../support/head/head-socket.ts";
import { machineDirectory, siteController } from "../../support/slurm/site-controller.ts";
import { inTree, startSlurmRack, withoutCgroups } from "../../support/slurm/slurm-rack.ts";
import { until } from "../../support/general/until.ts";

// Debian's slurmctld runs in the network namespace of n2, and the real slurmd in that of n1. Each test continues from the one before.
const rack = await startSlurmRack();
const { head, provision, network, root, directory } = rack;
after(() => rack.stop());
const address = "10.77.0.12";
const nodes = { n1: "10.77.0.11" };
const site = siteController({
  root,
  directory: join(directory, "site"),
  address,
  nodes,
  files: { ...withoutCgroups, "slurm.conf": `${withoutCgroups["slurm.conf"]}SlurmdTimeout=15\n` },
});
const node = machineDirectory(join(directory, "node"), {});
const flags = ["--controller", address, "--munge-key", site.keyFile];

const onSite = async (script: string): Promise<string> =>
  (await network.exec(network.client("n2"), site.command(script))).stdout;

async function stateIs(expected: RegExp): Promise<void> {
  let state = "";
  await until(String(expected), async () => {
    await sleep(1000);
    return expected.test((state = await onSite("sinfo -hN -o '%T %E'").catch(String)));
  }).catch((cause: unknown) => assert.fail(`${String(cause)}: ${state}`));
}

/** Returns the script that starts munged as a node does, with the variable from the files that the head renders for it. */
async function prepare(name: string): Promise<string> {
  const [, servers] = /SLURM_CONF_SERVER(?: DEFAULT)?=(\S+)/.exec(await provision("render", name)) ?? [];
  return `export SLURM_CONF_SERVER=${servers}; munged --force --key-file=${node}/munge.key`;
}

const processor = { fast: 1, efficient: 0 };
let stopAgent = async (): Promise<void> => undefined;
let stopSlurmd = async (): Promise<unknown> => undefined;

/** Starts slurmd on n1, as if the machine had just booted. */
async function boot(): Promise<void> {
  await stopSlurmd();
  const clock = ["unshare", "--time", "--fork", "--kill-child", `--boottime=-${Math.floor(uptime())}`];
  const script = `${await prepare("n1")}; slurmd -D >>${node}/log 2>&1; exit`;
  const slurmd = network.spawn(network.client("n1"), [
    ...clock,
    ...inTree("n1", { root, directory: node }, script),
  ]);
  stopSlurmd = () => (slurmd.kill("SIGKILL"), slurmd);
}

async function refuses(expected: RegExp, ...words: string[]): Promise<void> {
  const { exitCode, stderr } = await head.provision("slurm", "enable", ...words);
  assert.notEqual(exitCode, 0);
  assert.match(stderr, expected);
  assert.equal((await rack.status()).enabled, false);
}

test("an unreachable controller, another key and an unknown node are refused", async () => {
  await refuses(/cannot reach the Slurm controller .*ECONNREFUSED/, "n1", ...flags);
  network.spawn(network.client("n2"), site.daemon);
  await stateIs(/^unknown/);
  rack.write("other.key", "x".repeat(128));
  await refuses(/does not accept the MUNGE key/, "n1", ...flags.with(3, join(directory, "other.key")));
  await refuses(/has n2 in no partition/, "all", ...flags);
});

test("a node runs the controller's job, and a reboot waits for it", async () => {
  stopAgent = await rack.report("n1", processor);
  await provision("set-node", "n2", "--setting", "slurm.role=submit");
  assert.match(
    await rack.enable("all", ...flags),
    /The controller is running: slurmctld [\d.]+ on 10\.77\.0\.12/,
  );
  await network.exec(network.head, ["cp", "-p", site.keyFile, node]);
  await boot();
  await stateIs(/^idle /);

  const login = machineDirectory(join(directory, "login"), {});
  await network.exec(network.head, ["cp", "-p", site.keyFile, login]);
  const job = `echo $SLURM_CLUSTER_NAME >${node}/started; until [ -e ${node}/release ]; do sleep 1; done`;
  const submit = `${(await prepare("n2")).replace(node, login)}; sbatch -o /dev/null --wrap '${job}'`;
  await network.exec(network.client("n2"), inTree("n2", { root, directory: login }, submit));
  await until("the job's start", () => existsSync(join(node, "started")));
  assert.equal((await head.provision("reboot", "n1", "--timeout", "3")).exitCode, 1);
  await stateIs(/^draining provision drain or reboot$/);
  const waitsFor = async (): Promise<unknown> =>
    (
      await listFromHead<JobStatusResponse["nodes"][number]>(
        join(directory, "api.sock"),
        "/api/v1/job-rules?range=n1",
      )
    )[0]?.slurmJobs;
  await until("the count", async () => (await waitsFor()) === 1);
  rack.write("node/release", "");
  await until("the end of the wait", async () => (await waitsFor()) === undefined);
  assert.equal(readFileSync(join(node, "started"), "utf8"), "site\n");
});

test("the node takes jobs again, although the controller has marked it down during a slow reboot", async () => {
  await stopAgent();
  await stopSlurmd();
  await until("the state down", async () =>
    /State=DOWN\+DRAIN/.test(await onSite("sleep 1; scontrol show node n1")),
  );
  await boot();
  await rack.report("n1", processor);
  await stateIs(/^idle /);
});

test("disable leaves the controller and its queue alone", async () => {
  const job = await onSite("sbatch --parsable --hold --wrap true");
  await provision("slurm", "disable");
  assert.equal(await onSite(`squeue -h -j ${job} -o %T`), "PENDING");
  await until("the head has removed the key", () => !existsSync(join(directory, "slurm")));
});
