import { formatBytes } from "../../../../common/sizes.ts";
import type { LoadSample } from "../../use-cases/load-history.ts";
import type { RackNode } from "../../use-cases/rack.ts";
import { lineChart, scaleTop } from "../charts.ts";
import { percentText } from "../text.ts";

/** Returns the charts of a node's CPU use, load and memory use. They end with its latest report. */
export function loadCharts(
  { samples: stored, intervalMs }: { samples: readonly LoadSample[]; intervalMs: number },
  { usage }: RackNode,
  { memoryBytes, nowMs }: { memoryBytes: number; nowMs: number },
): object[] {
  const current = usage && { ...usage.load, atMs: nowMs, load: usage.load.average[0] };
  const samples = current === undefined ? stored : [...stored, current];
  if (samples.length === 0) return [];
  const chart = (
    title: string,
    of: (sample: LoadSample) => number,
    text: (value: number) => string,
    topFor: (peak: number) => number,
  ): object => {
    const points = samples.map((sample) => ({ atMs: sample.atMs, value: of(sample) }));
    const peak = Math.max(...points.map(({ value }) => value));
    const top = topFor(peak);
    return {
      title,
      current: current === undefined ? "–" : text(of(current)),
      peak: text(peak),
      top: text(top),
      ...lineChart(points, { top, intervalMs, nowMs }),
    };
  };
  const used = ({ memoryAvailableBytes }: LoadSample): number =>
    Math.max(0, memoryBytes - memoryAvailableBytes);
  return [
    chart(
      "CPU",
      ({ cpuBusy }) => cpuBusy,
      percentText,
      () => 1,
    ),
    chart(
      "Load",
      ({ load }) => load,
      (value) => value.toFixed(2),
      (peak) => scaleTop(Math.max(peak, usage?.threads ?? 1)),
    ),
    chart(
      "Memory",
      used,
      (value) => formatBytes(Math.round(value)),
      () => memoryBytes,
    ),
  ];
}
