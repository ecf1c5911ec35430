import { inBatches } from "../../../base/lib/slices.ts";
import type { RackNode } from "../../use-cases/rack.ts";
import { scaleTop, shareOf } from "../charts.ts";
import { percentText } from "../text.ts";
import { loadPerThread, memoryShare, remoteShare } from "./usage.ts";

type Metric = {
  name: string;
  title: string;
  unit: string;
  of: (usage: NonNullable<RackNode["usage"]>) => number;
  text: (value: number) => string;
  /** Set if a bar shows the part that remote jobs cause. */
  isSplit: boolean;
};

const cpu: Metric = {
  name: "cpu",
  title: "CPU",
  unit: "share of CPU time in use",
  of: ({ load }) => load.cpuBusy,
  text: percentText,
  isSplit: true,
};

const metrics: readonly Metric[] = [
  cpu,
  {
    name: "load",
    title: "Load",
    unit: "runnable tasks per thread, over one minute",
    of: loadPerThread,
    text: (value) => value.toFixed(value < 10 ? 1 : 0),
    isSplit: true,
  },
  {
    name: "memory",
    title: "Memory",
    unit: "share of memory in use",
    of: memoryShare,
    text: percentText,
    isSplit: false,
  },
];

/** With more nodes than this, a bar shows the mean of several neighbours. */
const maxBars = 100;
const maxLabels = 12;

/** Returns the bar chart of all nodes for the metric with this name, or for the first one. */
export function loadBars(nodes: readonly RackNode[], metricName: string): object {
  const metric = metrics.find(({ name }) => name === metricName) ?? cpu;
  const perBar = Math.max(1, Math.ceil(nodes.length / maxBars));
  const columns = [...inBatches(nodes, perBar)].map((batch) => columnOf(batch, metric));
  const top = scaleTop(Math.max(0, ...columns.map(({ value }) => value)));
  const labelEvery = Math.ceil(columns.length / maxLabels);
  const height = (value: number): number => Math.round(100 * shareOf(value, top));
  return {
    metrics: metrics.map(({ name, title }) => ({ name, title, isCurrent: name === metric.name })),
    unit: perBar === 1 ? metric.unit : `${metric.unit}, mean of ${perBar} nodes per bar`,
    isSplit: metric.isSplit,
    ticks: [top, top / 2, 0].map(metric.text),
    description: `${metric.title} of each node. The node list has the same values as a table.`,
    bars: columns.map(({ first, last, value, remote, isUp, hasFailed }, index) => ({
      label: index % labelEvery === 0 ? first : "",
      title: `${first === last ? first : `${first} to ${last}`}: ${isUp ? metric.text(value) : "not up"}`,
      total: height(value),
      own: height(value - remote),
      mark: isUp ? "" : hasFailed ? "failed" : "off",
    })),
  };
}

type Column = {
  first: string;
  last: string;
  value: number;
  remote: number;
  isUp: boolean;
  hasFailed: boolean;
};

function columnOf(nodes: readonly RackNode[], metric: Metric): Column {
  let [value, remote, count] = [0, 0, 0];
  for (const { usage } of nodes) {
    if (usage === undefined) continue;
    value += metric.of(usage);
    remote += metric.isSplit ? metric.of(usage) * remoteShare(usage) : 0;
    count += 1;
  }
  return {
    first: nodes[0]?.name ?? "",
    last: nodes.at(-1)?.name ?? "",
    value: value / Math.max(1, count),
    remote: remote / Math.max(1, count),
    isUp: count > 0,
    hasFailed: count === 0 && nodes.some(({ state }) => state === "failed"),
  };
}
