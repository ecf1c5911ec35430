import assert from "node:assert/strict";
import { it } from "node:test";
import { reservedKeysIn, slurmConf, type SlurmNode } from "../../../server/slurm/slurm-conf.ts";

const cpu = { model: "", mhz: 0, sockets: 2, cores: 16, threads: 32 };

function linesOf(node: Partial<SlurmNode>, site = ""): string[] {
  const nodes = [
    { name: "n1", address: "10.0.0.2", groups: [], hardware: undefined, parameters: [], ...node },
  ];
  return slurmConf({ head: { name: "pc1", address: "10.0.0.1" }, nodes, site }).split("\n");
}

const nodeLine = (node: Partial<SlurmNode>): string | undefined =>
  linesOf(node).find((line) => line.startsWith("NodeName="));

it("describes a node by its reported hardware and its groups", () => {
  assert.equal(
    nodeLine({ hardware: { cpu, memoryBytes: 2 ** 30 }, groups: ["gpu", "rack1"] }),
    "NodeName=n1 NodeAddr=10.0.0.2 Sockets=2 CoresPerSocket=8 ThreadsPerCore=2 RealMemory=960 Features=gpu,rack1",
  );
});

it("counts only CPUs for a node that has not reported or has unequal cores", () => {
  assert.equal(nodeLine({}), "NodeName=n1 NodeAddr=10.0.0.2 CPUs=1");
  const hybrid = { ...cpu, sockets: 1, cores: 14, threads: 20 };
  assert.match(nodeLine({ hardware: { cpu: hybrid, memoryBytes: 0 } }) ?? "", / CPUs=20 RealMemory=1$/);
});

it("lets a node's parameters replace generated values", () => {
  assert.equal(
    nodeLine({ hardware: { cpu, memoryBytes: 2 ** 30 }, parameters: ["realmemory=5", "CPUs=4"] }),
    "NodeName=n1 NodeAddr=10.0.0.2 realmemory=5 CPUs=4",
  );
});

it("lets the site's file replace defaults and the default partition", () => {
  const chosen = (site: string): string[] =>
    linesOf({}, site).filter((line) => /^\s*(?:clustername|partitionname)/i.test(line));
  assert.deepEqual(chosen(" clustername=a\nPartitionName=b Nodes=ALL"), [
    " clustername=a",
    "PartitionName=b Nodes=ALL",
  ]);
  assert.equal(chosen("#ClusterName=a\n# PartitionName=b").length, 2);
});

it("finds the keys that only Provision may set", () => {
  assert.deepEqual(reservedKeysIn("slurmuser=slurm\n#AuthType=x\ninclude /etc/more.conf\n"), [
    "SlurmUser",
    "Include",
  ]);
});
