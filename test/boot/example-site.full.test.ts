import assert from "node:assert/strict";
import { appendFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { execa } from "execa";
import { bootLab, checkout, eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { documentedBlocks } from "../support/installation/documented-commands.ts";
import { labFileServer } from "../support/lab/lab-file-server.ts";
import { storeOnBase } from "../support/images/private-store.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** Runs the commands of docs/example-site.md. Each test continues from the one before. */
const { name, paths, lab, on, provision, waitForPhase } = bootLab();
const store = await storeOnBase("example-site");
const blocksOf = (heading: string, language: string): string[] =>
  documentedBlocks("example-site.md", heading, language);
const limit = timeLimit(3600);
after(() => lab("down"));

/** Runs a script of the page in this test's lab, and with its image store. */
async function asRoot(script: string, input = ""): Promise<string> {
  const inLab = script
    .replaceAll(/^provision lab \S+/gm, `$& --name ${name}`)
    .replace(/^provision lab up/m, `$& --image-store ${store} --timeout 2400`);
  // The lab's configuration exists only after `lab up`.
  const commands = inLab.replaceAll(/^provision (?!lab )/gm, `provision --config ${paths.config} `);
  const env = { PATH: `${join(checkout, "bin")}:${process.env["PATH"]}` };
  return expectSuccess(await execa("sh", ["-ec", commands], { cwd: checkout, env, input, reject: false }), [
    script,
  ]).stdout;
}

const [login = "", ...userBlocks] = blocksOf("Work as a user", "sh");
const expected = blocksOf("Work as a user", "text");

/** Types a script into the user's login shell. The braces keep srun from reading the rest of it. */
const asUser = (script: string): Promise<string> => asRoot(login, `set -e; {\n${script}\n} </dev/null\n`);

test("one command builds the image and boots the site", limit, async () => {
  for (const block of blocksOf("Boot it in the lab", "sh")) await asRoot(block);
  const nodes = (): Promise<string> => on("login1", "sinfo -hN -o '%N %P %T'");
  await eventually(
    "Slurm has both compute nodes",
    300,
    async () => (await nodes()) === "n001 batch* idle\nn002 batch* idle" || undefined,
    nodes,
  );
  for (const node of ["login1", "n001", "n002"])
    assert.equal(await on(node, "systemctl --failed --no-legend"), "", node);
});

test("a user reads a manual page, loads a module, and runs an MPI job and a container", limit, async () => {
  const output = await asUser(userBlocks.join("\necho ====\n"));
  // On a slow emulated node, Slurm can add a message about its own clean-up to a job's output.
  const parts = output.replaceAll(/^slurmstepd-\w+: error: Timeout waiting for .*\n/gm, "").split("\n====\n");
  assert.match(parts[0] ?? "", /^Example Lab: login1, a login node/m);
  assert.match(parts[0] ?? "", /sbatch - Submit a batch script/);
  assert.deepEqual(
    parts.map((part, at) => part.slice(-(expected[at] ?? "").length)),
    expected,
  );
});

test("a second container job runs after Slurm has ended the processes of the first", limit, async () => {
  const output = await asUser("sbatch --wait /opt/site/examples/container.sbatch; sort container.out");
  assert.ok(output.endsWith(expected[1] ?? assert.fail()), output);
});

test("only an administrator has sudo, and can log in to a compute node without a job", limit, async () => {
  const succeeds = async (node: string, script: string): Promise<boolean> =>
    (await lab("ssh", node, "--user", "ada", "--", script)).exitCode === 0;
  await eventually("n001 refuses ada", 120, async () => !(await succeeds("n001", "true")) || undefined);
  assert.equal(await succeeds("login1", "sudo -n true"), false);
  expectSuccess(await lab("exec", "--", "groupadd", "--users", "ada", "admins"), ["groupadd"]);
  await eventually(
    "ada is an administrator",
    120,
    async () => (await succeeds("n001", "sudo -n true")) || undefined,
  );
});

test("the login node has its firewall, and a changed variable reaches it", limit, async (t) => {
  assert.match(
    await on("login1", "nft list table inet site"),
    /policy drop;[^]*ip saddr 10\.77\.0\.0\/24 accept/,
  );
  assert.match(await asRoot(blocksOf("Change the site", "sh").join("\n")), /no changes/i);
  const copy = temporaryDirectory(t);
  cpSync(join(checkout, "examples/site"), copy, { recursive: true });
  const file = join(copy, "cluster.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace("10.77.0.0/24", "10.77.0.0/16"));
  expectSuccess(await provision("apply", copy), ["apply"]);
  await eventually(
    "the rule changes",
    120,
    async () => (await on("login1", "nft list table inet site")).includes("10.77.0.0/16") || undefined,
  );
});

test("a second lab does not rebuild the image that a head's nodes boot", limit, async (t) => {
  expectSuccess(await provision("history"), ["history"]);
  const copy = temporaryDirectory(t);
  cpSync(join(checkout, "examples/site"), copy, { recursive: true });
  appendFileSync(join(copy, "images.d/site/image.yaml"), "  - htop\n");
  const { exitCode, stderr } = await provision(
    "lab",
    "up",
    copy,
    "--name",
    `${name}-b`,
    "--image-store",
    store,
  );
  assert.equal(exitCode, 1);
  assert.match(stderr, /a build would change what this head's own nodes boot/);
});

/** Asks systemd for a scope with a process that has already ended, as a slurmd does that gives up waiting. */
const emptyScope = `import os, subprocess, sys
pid = os.fork() or os._exit(0)
os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
manager = "org.freedesktop.systemd1 /org/freedesktop/systemd1 org.freedesktop.systemd1.Manager"
subprocess.run(f"busctl call {manager} StartTransientUnit ssa(sv)a(sa(sv)) {sys.argv[1]} fail 2 PIDs au 1 {pid} Delegate b true 0".split(), check=True)
subprocess.run(["systemctl", "start", sys.argv[1]], check=True)`;

test(
  "a node runs jobs although an earlier start of slurmd has left its scope failed or empty",
  limit,
  async () => {
    const scope = "n002_slurmstepd.scope";
    const stateIs = (unit: string, state: string): Promise<true> =>
      eventually(
        `${unit} is ${state}`,
        180,
        async () => (await on("n002", `systemctl is-active ${unit} || true`)) === state || undefined,
      );
    await on(
      "n002",
      `systemctl stop slurmd ${scope}; systemd-run --scope --unit=${scope} -p RuntimeMaxSec=1 sleep 600 || true`,
    );
    await stateIs(scope, "failed");
    await on("n002", "systemctl start --no-block slurmd");
    await stateIs("slurmd", "active");
    await on("n002", `systemctl stop slurmd ${scope}; python3 -c '${emptyScope}' ${scope}`);
    await on("n002", "systemctl start --no-block slurmd");
    await stateIs("slurmd", "active");
    assert.match(await on("n002", "pgrep -af 'slurmstep[d]'"), /infinity/);
    assert.match(
      await asUser("timeout 300 srun -w n002 hostname; timeout 300 srun -w n002 hostname"),
      /n002\nn002$/,
    );
  },
);

test(
  "after a reset without its file server, a node waits for it, and every queued job succeeds",
  limit,
  async (t) => {
    const server = await labFileServer(t, paths);
    writeFileSync(join(server.exported, "input"), "staged\n");
    await server.start();
    expectSuccess(await provision("set-node", "n001", "--setting", `mounts./data.source=${server.source}`), [
      "set-node",
    ]);
    await asUser("srun -w n001 sh -c 'echo kept >/scratch/file; sync'");
    const submit = "sbatch --hold -J queued -w n001 -o queued-%j.out --wrap 'cat /data/input /scratch/file'";
    await asUser(`for each in 1 2 3; do ${submit}; done`);
    const states = (): Promise<string> => on("login1", "squeue -h -t all -n queued -o %T");

    await server.stop();
    expectSuccess(await lab("power", "n001", "reset"), ["reset"]);
    await on("login1", "scontrol release $(squeue -h -n queued -o %i | paste -sd,)");
    const status = async (): Promise<string> => (await provision("status")).stdout;
    const waits = /n001: waiting for the required mount \/data/;
    await eventually(
      "status shows the wait",
      900,
      async () => waits.test(await status()) || undefined,
      status,
    );
    assert.equal(await on("n001", "systemctl is-active slurmd || true"), "inactive");
    assert.doesNotMatch(await states(), /FAILED|COMPLETED/);

    await server.start();
    await waitForPhase("n001", 600, "up");
    // Slurm delays a job by two minutes if it has requeued it.
    await eventually(
      "the jobs have ended",
      600,
      async () => !/PENDING|RUNNING|COMPLETING/.test(await states()) || undefined,
      states,
    );
    assert.equal(await on("login1", "su ada -c 'cat ~/queued-*.out'"), "staged\nkept\n".repeat(3).trimEnd());
  },
);
