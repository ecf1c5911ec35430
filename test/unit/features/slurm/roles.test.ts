import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { clusterFile } from "../../../../server/admin/use-cases/cluster.ts";
import { mungeKeyFile } from "../../../../common/secrets.ts";
import { hostArchitecture } from "../../../../server/state/model/image-architecture.ts";
import { anna, serveSlurmHead, type SlurmHead } from "../../../support/slurm/slurm-head.ts";
import { slurmOf } from "../../../support/slurm/slurm-parts.ts";

/** Enables Slurm, and publishes the configuration as if the controller had responded with it. */
async function enabledHead(t: TestContext): Promise<SlurmHead> {
  const head = await serveSlurmHead(t);
  const { useCases } = head.core;
  const slurm = slurmOf(head.core);
  await useCases.slurm.enable({ range: "all", restrictLogins: true }, anna);
  const site = { conf: "", files: [] };
  const rendered = await slurm.render(slurm.members(), site, { hasPmix: false, hasAccounting: false });
  slurm.publish({
    ...rendered,
    site,
    image: { root: "", architecture: hostArchitecture, description: "" },
  });
  return head;
}

test("a login node has the configuration and the key, but no node line, slurmd or restriction", async (t) => {
  const { core, filesOf } = await enabledHead(t);
  const [login, compute] = [filesOf("login1"), filesOf("n1")];
  assert.deepEqual(login.files.get("/etc/slurm/slurm.conf")?.match(/^NodeName=\S+/gm), [
    "NodeName=n1",
    "NodeName=n2",
  ]);
  assert.ok(login.files.has(mungeKeyFile));
  assert.equal(login.files.get(mungeKeyFile), compute.files.get(mungeKeyFile));
  assert.deepEqual(login.units, ["provision-slurm-submit.service"]);
  assert.doesNotMatch([...login.files.values()].join(""), /Wants=.*slurmd|pam_slurm_adopt/);
  const { nodes, submitNodes } = await core.useCases.slurm.status();
  assert.deepEqual([nodes.map(({ name }) => name), submitNodes], [["n1", "n2"], ["login1"]]);
});

test("a node that the site's slurm.conf names cannot become a login node", async (t) => {
  const { write, refuse } = await enabledHead(t);
  write("slurm.conf", "PartitionName=main Nodes=n[1-2]\n");
  assert.match(
    await refuse("set-node", "n2", "--setting", "slurm.role=submit"),
    /cannot take n2 out of Slurm/,
  );
});

test("the groups that may log in without a job reach the file that PAM reads", async (t) => {
  const { run, refuse, filesOf } = await enabledHead(t);
  await run("set-node", "n1", "--setting", "slurm.loginGroups=admins,domain admins@example.org");
  const listOf = (name: string): string | undefined => {
    const { files } = filesOf(name);
    return files.get(/pam_listfile.* file=(\S+)/.exec([...files.values()].join(""))?.[1] ?? "");
  };
  assert.deepEqual([listOf("n1"), listOf("n2")], ["admins\ndomain admins@example.org\n", ""]);
  assert.match(await refuse("set-node", "n1", "--setting", "slurm.loginGroups=a:b"), /group of users/);
});

test("a node with boot=local is named, and is a problem only if its settings ask for Slurm", async (t) => {
  const { core, run } = await serveSlurmHead(t);
  const { slurm } = core.useCases;
  const report = async (): Promise<unknown[]> => {
    const { localNodes, problems } = await slurm.status();
    return [localNodes, problems.filter((each) => each.includes("boot=local")).length];
  };
  await run("set-node", "n2", "--setting", "boot=local");
  assert.match(
    (await slurm.enable({ range: "all" }, anna)).lines.join("\n"),
    /^n2: not in Slurm, .*boot=local$/m,
  );
  assert.deepEqual(await report(), [["n2"], 0]);
  await run("set-node", "n2", "--setting", "slurm.enabled=true");
  assert.deepEqual(await report(), [["n2"], 1]);
  await run("set-node", "n2", "--setting", "slurm.enabled=false");
  assert.deepEqual(await report(), [undefined, 0]);
});

test("a link cannot take the place of Slurm's directory, whichever is set first", async (t) => {
  const { core, run, refuse } = await serveSlurmHead(t);
  const link = ["--setting", "files./etc/slurm.link=/shared/slurm"];
  const cause = /\/etc\/slurm cannot be a link or a file on n1/;
  await run("set-node", "n1", ...link);
  await assert.rejects(core.useCases.slurm.enable({ range: "all" }, anna), cause);
  assert.equal(slurmOf(core).setup, undefined);
  await core.useCases.slurm.enable({ range: "n2,login1" }, anna);
  assert.match(await refuse("set-node", "n1", "--setting", "slurm.enabled=true"), cause);
  assert.match(await refuse("set-node", "login1", ...link), /cannot be a link or a file on login1/);
});

test("renaming a group warns that Slurm loses the feature, and names the file that selects by it", async (t) => {
  const { run, write, core } = await enabledHead(t);
  await run("add-group", "gpu");
  const warnings = async (): Promise<string> =>
    (
      await core.useCases.groups.rename({ name: "gpu", newName: "accel", dryRun: true }, anna)
    ).warnings?.join() ?? "";
  assert.equal(await warnings(), "");
  await run("set-node", "n1", "--add-group", "gpu");
  assert.equal(await warnings(), "Slurm loses the feature gpu of n1; update jobs with --constraint=gpu");
  const text = (await core.useCases.cluster.export({ secrets: false })).replaceAll("gpu", "accel");
  const plan = await core.useCases.cluster.plan(clusterFile({ text, file: "cluster.yaml" }));
  assert.equal(plan.warnings?.join(), await warnings());
  for (const line of ["NodeSet=gpus Feature=gpu", "PartitionName=a Nodes=feature{gpu}"]) {
    write("slurm.conf", `${line}\n`);
    assert.match(await warnings(), /update .*slurm\.conf, which selects nodes by it/, line);
  }
});
