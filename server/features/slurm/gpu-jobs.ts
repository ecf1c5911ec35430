import type { ClusterNode } from "../../state/model/node.ts";
import type { SlurmCluster } from "./cluster.ts";
import { nodesWithGpuJobs } from "./queries.ts";
import type { SlurmSupervisor } from "./supervisor.ts";

const refusal = "Slurm would end its running GPU jobs; wait for them, or cancel them with scancel";

/** Returns the nodes whose loss of a GPU must not be accepted yet, because Slurm ends all GPU jobs of a node whose count changes. */
export async function gpuJobRefusals(
  slurm: SlurmCluster,
  supervisor: SlurmSupervisor | undefined,
  nodes: readonly ClusterNode[],
): Promise<{ name: string; message: string }[]> {
  const losing = nodes.filter(({ name }) => slurm.withLostGpus.has(name));
  if (losing.length === 0) return [];
  const busy = await supervisor?.whenStarted(nodesWithGpuJobs);
  if (busy === undefined || "reason" in busy) return [];
  return losing.filter(({ name }) => busy.result.has(name)).map(({ name }) => ({ name, message: refusal }));
}
