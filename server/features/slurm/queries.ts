import type { RunSlurm } from "./client.ts";
import { expandHostList, hostList, parseConf } from "./conf-syntax.ts";

export type SlurmNodeDetails = {
  /** As sinfo(1) prints it, such as `idle`, `draining` or `down*`. */
  state: string;
  /** The base state and all flags, such as `idle`, `drain` and `invalid_reg`, of which `state` shows only one. */
  flags: readonly string[];
  reason?: string;
};

/** `id` names only this element of an array (`7_2`) or component of a heterogeneous job (`7+1`). `nodes` is empty for a pending job. */
export type SlurmJob = { id: string; nodes: readonly string[] };

/** Returns the state of each node that is in a partition. */
export async function nodeStates(run: RunSlurm): Promise<Map<string, SlurmNodeDetails>> {
  const format = "--Format=NodeList:|,StateLong:|,StateComplete:|,Reason:";
  const rows = rowsOf(await run("sinfo", "--noheader", "--all", "--Node", format));
  return new Map(
    rows.map(([name = "", state = "", flags = "", ...rest]) => {
      const reason = rest.join("|");
      // Slurm can keep the reason of a drain that is over.
      const hasReason = reason !== "none" && /drain|down|fail|invalid|reboot/.test(flags);
      return [name, { state, flags: flags.split("+"), ...(hasReason ? { reason } : {}) }];
    }),
  );
}

/** Returns the comment of each node that is in a partition. It is empty if the node has none. */
export async function nodeComments(run: RunSlurm): Promise<Map<string, string>> {
  const rows = rowsOf(await run("sinfo", "--noheader", "--all", "--Node", "--Format=NodeList:|,Comment:"));
  return new Map(rows.map(([name = "", ...rest]) => [name, rest.join("|").replace(/^\(null\)$/, "")]));
}

/** Returns the nodes on which a job has a GPU. Slurm prints the use as in `gpu:a100:1(IDX:0),shard:0`. */
export async function nodesWithGpuJobs(run: RunSlurm): Promise<Set<string>> {
  const rows = rowsOf(await run("sinfo", "--noheader", "--all", "--Node", "--Format=NodeList:|,GresUsed:"));
  const inUse = /(?:^|,)(?:gpu|mps|shard)(?::[^:,]+)?:[1-9]\d*(?:[(,]|$)/;
  return new Set(rows.flatMap(([name = "", used = ""]) => (inUse.test(used.trim()) ? name : [])));
}

/** Returns the jobs that have not finished, in all partitions or in one. */
export async function unfinishedJobs(run: RunSlurm, partition?: string): Promise<SlurmJob[]> {
  const states = "PENDING,CONFIGURING,RUNNING,SUSPENDED,STOPPED,COMPLETING";
  // One element of an array has the array's own ID in %A, and scancel takes that ID for all elements.
  const filter = partition === undefined ? [] : [`--partition=${partition}`];
  const rows = rowsOf(
    await run("squeue", "--noheader", "--all", `--states=${states}`, "--format=%i|%N", ...filter),
  );
  return rows.map(([id = "", nodes = ""]) => ({ id, nodes: nodes === "" ? [] : expandHostList(nodes) }));
}

/** Linux limits one argument to 128 KiB, and some names cannot be folded. */
const nodesPerUpdate = 1000;

/** Runs `scontrol update` for all of the nodes, and then rejects if one of its calls has failed. */
export async function updateNodes(
  run: RunSlurm,
  nodes: readonly { name: string }[],
  values: readonly string[],
): Promise<void> {
  const errors: unknown[] = [];
  for (let from = 0; from < nodes.length; from += nodesPerUpdate) {
    const names = hostList(nodes.slice(from, from + nodesPerUpdate).map(({ name }) => name));
    await run("scontrol", "update", `NodeName=${names}`, ...values).catch((error: unknown) =>
      errors.push(error),
    );
  }
  if (errors.length > 0) throw errors[0];
}

export async function nextJobId(run: RunSlurm): Promise<number | undefined> {
  const digits = /^NEXT_JOB_ID\s*= (\d+)$/m.exec(await run("scontrol", "show", "config"))?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Returns true if the accounting database has the cluster that this slurm.conf describes. */
export async function isInDatabase(run: RunSlurm, conf: string): Promise<boolean> {
  const name = parseConf(conf).settings.get("clustername")?.toLowerCase();
  const rows = rowsOf(await run("sacctmgr", "--noheader", "--parsable", "show", "cluster", "format=cluster"));
  return rows.some(([cluster]) => cluster === name);
}

function rowsOf(output: string): string[][] {
  return output
    .split("\n")
    .filter((line) => line.includes("|"))
    .map((line) => line.split("|"));
}
