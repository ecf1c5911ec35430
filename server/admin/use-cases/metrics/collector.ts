import { limits } from "../../../base/lib/limits.ts";
import { inBatches, mapInSlices, pacer } from "../../../base/lib/steps.ts";
import type { UseCaseDeps } from "../deps.ts";
import { BootMetrics } from "./boot-metrics.ts";
import { componentFamilies } from "./component-metrics.ts";
import { type Family, renderSamples, type Sample } from "./family.ts";
import { headFamilies } from "./head-metrics.ts";
import {
  needsAttention,
  nodeFamilies,
  nodeSnapshot,
  type NodeSnapshot,
  totalFamilies,
} from "./node-metrics.ts";
import { pairFamilies } from "./pair-metrics.ts";
import { serviceFamilies } from "./service-metrics.ts";

export type MetricsDeps = Pick<
  UseCaseDeps,
  | "config"
  | "directory"
  | "tracker"
  | "storage"
  | "jobRules"
  | "nodeChecks"
  | "frontend"
  | "slurm"
  | "running"
  | "pair"
>;

/** Nodes whose series are rendered between two pauses for the event loop. */
const nodesAtOnce = 200;

/** Subscribes to boot events, and returns a function that renders all metrics. */
export function startCollector(deps: MetricsDeps): () => Promise<string> {
  const boots = new BootMetrics(deps);
  deps.tracker.subscribe((event) => boots.observe(event));
  return async () => {
    const nodes = await mapInSlices(deps.directory.nodes(), (node) => nodeSnapshot(deps, node));
    const listed =
      nodes.length <= limits.metricNodes ? nodes : nodes.filter(needsAttention).slice(0, limits.metricNodes);
    const heads = deps.pair?.status();
    return [
      await renderFamilies(headFamilies, deps),
      heads === undefined ? "" : await renderFamilies(pairFamilies, heads),
      await renderFamilies(componentFamilies, deps.running()?.components() ?? []),
      await renderFamilies(serviceFamilies, await deps.frontend.list()),
      await boots.render(),
      await renderFamilies(totalFamilies, nodes),
      await renderNodes(listed),
    ].join("");
  };
}

async function renderFamilies<Source>(families: readonly Family<Source>[], source: Source): Promise<string> {
  const pause = pacer();
  let text = "";
  for (const family of families) {
    text += await renderSamples(family, family.samples(source));
    await pause();
  }
  return text;
}

async function renderNodes(nodes: readonly NodeSnapshot[]): Promise<string> {
  const pause = pacer();
  let text = "";
  for (const family of nodeFamilies) {
    const start = text.length;
    for (const batch of inBatches(nodes, nodesAtOnce)) {
      const samples = batch.flatMap((node) =>
        family.samples(node).map(([value, labels]): Sample => [value, { node: node.name, ...labels }]),
      );
      text += await renderSamples(family, samples, text.length === start);
      await pause();
    }
  }
  return text;
}
