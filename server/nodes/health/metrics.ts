import { gpuName, type GpuReport } from "../../../common/gpus.ts";
import { type ComponentFamily, countersOf, type Family, type Sample } from "../../state/model/metrics.ts";
import type { NodeJobsResponse } from "../../state/model/responses/jobs.ts";

type NodeHealth = { jobs: NodeJobsResponse; gpus: readonly GpuReport[] };

export const alarmFamilies: readonly ComponentFamily[] = [
  countersOf(/^health$/)(
    "provision_health_alarm_nodes",
    "Nodes that fail a health check but are not drained, because most nodes fail it.",
    /^alarm\.(?<check>.+)/,
  ),
];

export const healthTotals: readonly Family<readonly NodeHealth[]>[] = [
  {
    name: "provision_unhealthy_nodes",
    help: "Nodes that take no new work because they fail a health check.",
    samples: (nodes) => [[nodes.filter(({ jobs }) => jobs.unhealthy !== undefined).length]],
  },
  {
    name: "provision_gpus",
    help: "GPUs that the nodes reported last, by model, driver and whether jobs can use them.",
    samples: (nodes) => gpuSamples(nodes.flatMap(({ gpus }) => gpus)),
  },
];

export const healthOfNodes: readonly Family<NodeHealth>[] = [
  {
    name: "provision_node_unhealthy",
    help: "1 for each failed health check for which the node takes no new work.",
    samples: ({ jobs }) => (jobs.unhealthy ?? []).map(({ check }) => [1, { check }]),
  },
  {
    name: "provision_node_gpus",
    help: "GPUs that the node reported last, by model, driver and whether jobs can use them.",
    samples: ({ gpus }) => gpuSamples(gpus),
  },
];

/** Counts the GPUs first, because a large cluster has many and few kinds. */
function gpuSamples(gpus: readonly GpuReport[]): Sample[] {
  const labels = gpus.map((gpu) => ({
    model: gpuName(gpu),
    driver: gpu.driver ?? "none",
    usable: String(gpu.deviceFile !== undefined),
  }));
  const kinds = Map.groupBy(labels, ({ model, driver, usable }) => `${usable} ${driver} ${model}`);
  return [...kinds.values()].map((same) => [same.length, same[0] ?? {}]);
}
