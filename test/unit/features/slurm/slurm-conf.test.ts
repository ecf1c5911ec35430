import assert from "node:assert/strict";
import { it } from "node:test";
import {
  retiredPartitions,
  statesOnRetirement,
} from "../../../../server/features/slurm/retired-partitions.ts";
import { reservedKeysIn, slurmConf, type SlurmNode } from "../../../../server/features/slurm/slurm-conf.ts";

const cpu = { model: "", mhz: 0, sockets: 2, cores: 16, threads: 32 };

function linesOf(node: Partial<SlurmNode>, site = "", hasPmix = false): string[] {
  const nodes = [
    { name: "n1", address: "10.0.0.2", groups: [], hardware: undefined, parameters: [], ...node },
  ];
  return slurmConf({ head: { name: "pc1", address: "10.0.0.1" }, nodes, site, hasPmix }).split("\n");
}

const nodeLine = (node: Partial<SlurmNode>): string | undefined =>
  linesOf(node).find((line) => line.startsWith("NodeName="));

it("describes a node by its reported hardware and its groups", () => {
  assert.equal(
    nodeLine({ hardware: { cpu, memoryBytes: 2 ** 30 }, groups: ["gpu", "rack1"] }),
    "NodeName=n1 NodeAddr=10.0.0.2 Sockets=2 CoresPerSocket=8 ThreadsPerCore=2 RealMemory=960 Features=gpu,rack1",
  );
});

it("offers jobs no more memory than the node's limits allow", () => {
  const line = (memoryBytes: number): string =>
    nodeLine({ hardware: { cpu, memoryBytes }, reservedMemory: { kibibytes: 196_608, percent: 2 } }) ?? "";
  assert.match(line(2 ** 30), / RealMemory=800$/);
  assert.match(line(2 ** 36), / RealMemory=62256$/);
});

it("does not offer jobs the memory of huge pages", () => {
  const hardware = { cpu, memoryBytes: 2 ** 36, hugePagesBytes: 2 ** 34 };
  assert.match(
    nodeLine({ hardware, reservedMemory: { kibibytes: 2 ** 20, percent: 0 } }) ?? "",
    / RealMemory=48128$/,
  );
});

it("lets scontrol reboot a node and waits for its boot, unless the site has other values", () => {
  const reboot = (site: string): string[] =>
    linesOf({}, site).filter((line) => /^(?:RebootProgram|ResumeTimeout)=/.test(line));
  assert.deepEqual(reboot(""), ["RebootProgram=/sbin/reboot", "ResumeTimeout=900"]);
  assert.deepEqual(reboot("RebootProgram=/opt/restart"), ["ResumeTimeout=900", "RebootProgram=/opt/restart"]);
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

it("finds such a key also in the middle of a line, but not in a partition's line", () => {
  assert.deepEqual(reservedKeysIn("KillWait=5 \\\n  SlurmUser = slurm"), ["SlurmUser"]);
  assert.ok(linesOf({}, "PartitionName=a Nodes=ALL DefMemPerCPU=9").includes("DefMemPerCPU=1"));
});

it("makes PMIx the default only if it is available and the site has no other", () => {
  const chosen = (site: string, hasPmix: boolean): string[] =>
    linesOf({}, site, hasPmix).filter((line) => line.startsWith("MpiDefault"));
  assert.deepEqual(
    [chosen("", true), chosen("", false), chosen("MpiDefault=pmi2", true)],
    [["MpiDefault=pmix"], [], ["MpiDefault=pmi2"]],
  );
});

it("gives each CPU the memory that the smallest node has for it", () => {
  const hardware = { cpu, memoryBytes: 2 ** 36 };
  const node = { name: "n1", address: "10.0.0.2", groups: [], hardware, parameters: [] };
  const confOf = (second: Partial<SlurmNode>, site = ""): string =>
    slurmConf({
      head: { name: "pc1", address: "" },
      nodes: [node, { ...node, name: "n2", ...second }],
      site,
    });
  assert.match(confOf({}), /^DefMemPerCPU=1945$/m);
  assert.match(confOf({ parameters: ["RealMemory=4000", "MemSpecLimit=800"] }), /^DefMemPerCPU=100$/m);
  assert.match(
    confOf({ hardware: undefined }),
    /^DefMemPerCPU=1945$[^]*^NodeName=n2 .*CPUs=1 RealMemory=1945$/m,
  );
  assert.match(confOf({}, "MaxMemPerCPU=500"), /^DefMemPerCPU=500$/m);
  for (const site of ["DefMemPerNode=9", "SelectTypeParameters=CR_CPU", "SelectType=select/linear"])
    assert.doesNotMatch(confOf({}, site), /DefMemPerCPU|CR_Core_Memory\n[^]*(?:CR_CPU|linear)/);
});

it("counts the site's own nodes with their defaults, and only if their memory is known", () => {
  const chosen = (site: string): string | undefined =>
    linesOf({ hardware: { cpu, memoryBytes: 2 ** 36 } }, site).find((line) => line.startsWith("DefMem"));
  assert.equal(chosen("NodeName=login1 State=DRAIN"), "DefMemPerCPU=1945");
  assert.equal(
    chosen("NodeName=DEFAULT RealMemory=800\nNodeName=DEFAULT CPUs=2\nNodeName=x CPUs=4"),
    "DefMemPerCPU=200",
  );
});

it("keeps efficiency cores if the site has its own SlurmdParameters", () => {
  assert.deepEqual(
    linesOf({}, "slurmdparameters=l3cache_as_socket").filter((line) => /slurmdparameters/i.test(line)),
    ["slurmdparameters=l3cache_as_socket,allow_ecores"],
  );
});

it("declares the types of the nodes' generic resources, and GPUs even if no node has one", () => {
  assert.ok(
    linesOf({ parameters: ["Gres=gpu:a100:2,shard:8,scratch:4"] }).includes("GresTypes=gpu,shard,scratch"),
  );
  assert.ok(linesOf({}).includes("GresTypes=gpu"));
});

it("adds the nodes that must stay on to the site's own list", () => {
  const options = { powerSaving: { idleSeconds: 60, keptOn: ["n1", "n3"] } };
  const listOf = (site: string): string[] =>
    slurmConf({ head: { name: "pc1", address: "" }, nodes: [], site, options })
      .split("\n")
      .filter((line) => line.startsWith("SuspendExcNodes"));
  assert.deepEqual(listOf("#SuspendExcNodes=n9"), ["SuspendExcNodes=n[1,3]"]);
  assert.deepEqual(listOf('SuspendExcNodes="n9" # login'), ['SuspendExcNodes="n9,n[1,3]" # login']);
  assert.deepEqual(listOf("SuspendExcNodes=n[5-9]:2"), ["SuspendExcNodes=n[5-9]:2,n1,n3"]);
});

it("keeps the site's PrologFlags when logins are restricted", () => {
  const flagsOf = (site: string): string[] | null =>
    slurmConf({
      head: { name: "pc1", address: "" },
      nodes: [],
      site,
      options: { restrictsLogins: true },
    }).match(/^PrologFlags.*/gm);
  assert.deepEqual(["", "PrologFlags=X11", "PrologFlags=contain"].flatMap(flagsOf), [
    "PrologFlags=Contain",
    "PrologFlags=X11,Contain",
    "PrologFlags=contain",
  ]);
});

/** Applies the site's files in turn, and returns the partitions that Provision adds to the last one. */
function partitionsAfter(...sites: string[]): { lines: string[]; retired: string[] } {
  let former = { conf: "", site: { conf: "" } };
  for (const site of sites) {
    const formerPartitions = statesOnRetirement(former);
    const conf = slurmConf({ head: { name: "pc1", address: "10.0.0.1" }, nodes: [], site, formerPartitions });
    former = { conf, site: { conf: site } };
  }
  return {
    lines: former.conf.match(/(?<=^PartitionName=)\S+ Nodes=ALL .*/gm) ?? [],
    retired: retiredPartitions(former),
  };
}

it("keeps main as a draining partition beside the site's, unless the site defines main", () => {
  assert.deepEqual(partitionsAfter("", ""), { lines: ["main Nodes=ALL Default=YES"], retired: [] });
  assert.deepEqual(partitionsAfter("", "PartitionName=batch", "PartitionName=batch"), {
    lines: ["main Nodes=ALL State=DRAIN"],
    retired: ["main"],
  });
  assert.deepEqual(partitionsAfter("PartitionName=batch").lines, []);
  assert.deepEqual(partitionsAfter("", "PartitionName=main").lines, []);
});

it("keeps a partition that the site has removed, and starts none of its jobs on other nodes", () => {
  const [before, after] = [
    "PartitionName=main\nPartitionName=big Nodes=n1 State=UP",
    "PartitionName=large State=UP",
  ];
  assert.deepEqual(partitionsAfter(before, after, after), {
    lines: ["main Nodes=ALL State=INACTIVE", "big Nodes=ALL State=INACTIVE"],
    retired: ["main", "big"],
  });
  assert.deepEqual(partitionsAfter(before, "").lines, [
    "main Nodes=ALL Default=YES",
    "big Nodes=ALL State=INACTIVE",
  ]);
  assert.deepEqual(partitionsAfter(before, after, before).retired, ["large"]);
});
