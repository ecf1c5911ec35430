// Each script runs at home and on another node, attached and detached. Only the fate of work that it leaves in the background may differ.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";
import { installPrograms, type Observation, observe } from "../support/jobs/observed-run.ts";
import { type SmallScript, smallScripts } from "../support/jobs/small-scripts.ts";

let cluster: ClusterRack;

before(async () => {
  cluster = await createClusterRack(2);
  installPrograms(cluster);
  for (const id of [1, 2]) cluster.start(id, "/dev/null");
  await cluster.knows(1, "1:alive 2:alive");
  const runsJob = async () => (await cluster.run(1, "mexec", ["-N", "-n", "n002", "true"])).exitCode === 0;
  await until("n002 runs a job", runsJob);
});

after(() => cluster.dispose());

/** Returns what a node must make of a script whose helper it kills, given the result at home. */
function withHelperKilled({ leaves }: SmallScript, atHome: Observation, onNode: Observation): Observation {
  const added = onNode.messages.filter((line) => !atHome.messages.includes(line));
  assert.equal(added.length, 1, `one line must report the killed helper: ${JSON.stringify(onNode)}`);
  assert.ok(onNode.messages.length <= atHome.messages.length + 1, onNode.messages.join("\n"));
  const { "late.result": _lost, ...files } = atHome.files;
  assert.ok(added[0].includes(onNode.record.reason), "the record must have the same reason");
  const record = { ...atHome.record, reason: onNode.record.reason };
  const expected = { ...atHome, files, record, messages: onNode.messages };
  const fails = leaves === "work" && atHome.status === 0;
  return fails ? { ...expected, status: 255, record: { ...record, outcome: "exited 255" } } : expected;
}

async function compare(script: SmallScript, isDetached: boolean): Promise<void> {
  const { leaves, outcome, files = {} } = script;
  const isAwaited = isDetached && leaves === "work";
  const [atHome, onNode] = await Promise.all([
    observe(cluster, script, { node: "n001", isDetached, helper: leaves && "runs on" }),
    observe(cluster, script, {
      node: "n002",
      isDetached,
      helper: leaves && (isAwaited ? "is awaited" : "is killed"),
    }),
  ]);
  assert.deepEqual(onNode, leaves && !isAwaited ? withHelperKilled(script, atHome, onNode) : atHome);
  assert.equal(atHome.record.outcome, outcome);
  for (const [name, content] of Object.entries(leaves ? { "late.result": "" } : files))
    assert.equal(atHome.files[name]?.content, content, name);
}

describe("a script has the same result at home and on another node", { concurrency: 12 }, () => {
  for (const script of smallScripts) {
    it(`if it ${script.title}, attached`, timeLimit(120), () => compare(script, false));
    it(`if it ${script.title}, detached`, timeLimit(120), () => compare(script, true));
  }
});
