import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { every } from "../../../../server/base/os/every.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";
import { anna, serveSlurmHead } from "../../../support/slurm/slurm-head.ts";
import { SlurmStates } from "../../../support/slurm/slurm-states.ts";
import { provision } from "../../cli/in-process.ts";
import { slurmOf } from "../../../support/slurm/slurm-parts.ts";

/** Serves a head whose Slurm refuses every update while `slurm.refuses` is set. n1 is up, and n2 has never booted. */
async function refusingHead(t) {
  const { core, config } = await serveSlurmHead(t);
  await core.useCases.slurm.enable({ range: "all" }, anna);
  const states = new SlurmStates({ n1: "idle|none", n2: "idle|none" });
  const slurm = { refuses: true, responds: true, returns: false, states };
  const run = async (command, ...args) => {
    if (command === "scontrol" && slurm.refuses) throw new Error("scontrol failed: Access/permission denied");
    if (command === "scontrol") states.update(...args);
    return command === "sinfo" ? states.sinfo() : "";
  };
  const none = () => [];
  core.setRunning({
    startedAtMs: 0,
    hasStarted: () => true,
    problems: none,
    components: none,
    leases: none,
    bootProblems: none,
  });
  core.features.slurm.supervisor = {
    whenStarted: async (query) => {
      if (slurm.responds) await query(run);
      else slurm.responds = slurm.returns;
    },
  };
  t.mock.method(core.nextBoots, "requireBootable", async () => undefined);
  await provision(["set-node", "n1", "--mac", "52:54:00:00:00:01", "--config", config]);
  const nodes = healthScene(core);
  nodes.reboot("n1");
  await nodes.report("n1");
  const loop = every({ pauseMs: 10, log: silentLog, failure: "cannot apply the drains" }, async () => {
    const nodes = slurmOf(core)
      .members()
      .map(({ id, name }) => ({ name, rules: core.jobRules.of(id), isUp: name === "n1" }));
    if (slurm.responds) await slurmOf(core).drains.apply(nodes, run, 0);
  });
  t.after(() => loop.stop());
  return { slurm, core, command: (line) => provision([...line.split(" "), "--config", config]) };
}

test("a command fails with Slurm's error if Slurm refuses its change", async (t) => {
  const { slurm, command } = await refusingHead(t);
  const fails = async (line, names) => {
    const { status, stdout, stderr } = await command(line);
    assert.equal(status, 1, line);
    assert.equal(
      stderr,
      `failed: ${names}: Slurm has refused the change (scontrol failed: Access/permission denied); the head keeps trying\n`,
      line,
    );
    assert.doesNotMatch(stdout, /^(?:drained|undrained|rebooted|cancelled): |power cycle/m, line);
  };
  for (const line of ["reboot n1", "reboot n1 --no-wait", "reboot n1 --power-cycle"]) await fails(line, "n1");
  assert.equal((await command("reboot n1 --cancel")).status, 0);
  await fails("drain n2", "n2");
  await fails("drain all --no-wait", "n[1-2]");
  await fails("drain n1", "n1");
  slurm.refuses = false;
  assert.equal((await command("drain n[1-2] --reason fan --no-wait")).status, 0);
  assert.match(slurm.states.sinfo(), /^n1.*drain: fan\nn2.*drain: fan$/);
  slurm.refuses = true;
  await fails("undrain n1", "n1");
});

test("a change that Slurm has not got yet is a warning, and a later refusal ends the wait", async (t) => {
  const { slurm, command } = await refusingHead(t);
  slurm.responds = false;
  const { status, stderr } = await command("drain n1 --no-wait");
  assert.equal(status, 0);
  assert.match(stderr, /warning: n1: Slurm has not got the change yet/);
  slurm.returns = true;
  const waited = await command("drain n1");
  assert.equal(waited.status, 1);
  assert.match(waited.stderr, /not got the change yet[^]*failed: n1: Slurm has refused/);
});

test("a controller that rejects the MUNGE key has refused the change, and a silent one has not", async (t) => {
  const { slurm, core, command } = await refusingHead(t);
  slurm.responds = false;
  slurmOf(core).drains.noteFailure("sinfo failed: slurm_load_node: Protocol authentication error");
  for (const line of ["drain n1 --no-wait", "drain n2", "undrain n1 n2"]) {
    const { status, stderr } = await command(line);
    assert.equal(status, 1, line);
    assert.match(stderr, /^failed: n\S+: Slurm has refused the change .*authentication error/, line);
  }
  slurmOf(core).drains.noteFailure("Unable to contact slurm controller (connect failure)");
  assert.equal((await command("drain n1 --no-wait")).status, 0);
});

test("the loss of a GPU is accepted only when no job uses the node's GPUs", async (t) => {
  const { core, command } = await refusingHead(t);
  let used = "gpu:a100:1(IDX:0),shard:0";
  core.features.slurm.supervisor = {
    whenStarted: async (query) => ({ result: await query(async () => `n1|${used}\n`) }),
  };
  const report = async (figures) => {
    await healthScene(core).report("n1", { hardware: hardwareWith(figures) });
    await slurmOf(core).render(slurmOf(core).members(), { conf: "", files: [] }, {});
  };
  await report({ gpus: 2 });
  await report({ gpus: 2, gibibytes: 64 });
  assert.match((await command("health accept n1")).stdout, /accepted: n1/);

  await report({ gpus: 1, gibibytes: 64 });
  const refused = await command("health accept all");
  assert.match(refused.stderr, /^failed: n1: Slurm would end its running GPU jobs/);
  assert.deepEqual([refused.status, healthScene(core).unhealthy()], [1, ["n1:gpus"]]);
  used = "gpu:a100:0(IDX:N/A)";
  assert.match((await command("health accept n1")).stdout, /accepted: n1/);
});
