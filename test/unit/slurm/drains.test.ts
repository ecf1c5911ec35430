import assert from "node:assert/strict";
import { it } from "node:test";
import type { JobRules } from "../../../server/model/job-rules.ts";
import { type DrainedNode, SlurmDrains } from "../../../server/slurm/drains.ts";

const drain = { atMs: 1, by: "root", evicts: false };
const ours = "provision drain or reboot";
const node = (name: string, rules: JobRules = {}, isUp = true): DrainedNode => ({ name, rules, isUp });

/** Applies the rules to a Slurm whose sinfo and squeue print the given lines. Returns the commands that change something. */
async function apply(
  drains: SlurmDrains,
  nodes: DrainedNode[],
  sinfo: string,
  squeue = "",
): Promise<string[]> {
  const changes: string[] = [];
  await drains.apply(nodes, async (command, ...args) => {
    if (command === "sinfo" || command === "squeue") return { sinfo, squeue }[command];
    changes.push([command, ...args].join(" "));
    return "";
  });
  return changes;
}

it("drains nodes and counts their jobs, but not pending ones", async () => {
  const drains = new SlurmDrains();
  const nodes = [node("n1", { drained: drain }), node("n2", { rebooting: drain }), node("n3")];
  const counts = () => nodes.slice(0, 2).map(({ name, rules }) => drains.jobsOn(name, rules));
  assert.deepEqual(counts(), [undefined, undefined]);
  const changes = await apply(
    drains,
    nodes,
    "n1|mixed|none\nn2|allocated|none\nn3|mixed|none",
    "7|n[1-3]\n8|n1\n9|",
  );
  assert.deepEqual(changes, [`scontrol update NodeName=n[1-2] State=DRAIN Reason=${ours}`]);
  assert.deepEqual(counts(), [2, 1]);
  assert.equal(drains.jobsOn("n1", { drained: drain }), undefined, "a later drain needs a new count");
});

it("cancels only the jobs on nodes that are drained with --now", async () => {
  const nodes = [node("n1", { drained: { ...drain, evicts: true } }), node("n2", { drained: drain })];
  const changes = await apply(
    new SlurmDrains(),
    nodes,
    `n1|draining|${ours}\nn2|draining|${ours}`,
    "7|n1\n8|n2",
  );
  assert.deepEqual(changes, ["scancel --quiet 7"]);
});

it("undoes only its own drains, and only for nodes that are up", async () => {
  const nodes = [node("n1"), node("n2"), node("n3", {}, false), node("n4", { drained: drain })];
  const sinfo = `n1|drained|${ours}\nn2|drained|bad fan\nn3|drained*|${ours}\nn4|drained|bad disk`;
  assert.deepEqual(await apply(new SlurmDrains(), nodes, sinfo), [
    "scontrol update NodeName=n1 State=UNDRAIN",
  ]);
});

it("stops polling when nothing drains", async () => {
  const drains = new SlurmDrains();
  await apply(drains, [node("n1")], "n1|idle|none");
  await drains.apply([node("n1")], () => assert.fail("no command is needed"));
});
