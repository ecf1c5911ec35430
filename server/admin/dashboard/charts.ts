import { formatRoundedDuration } from "../../../common/time.ts";

export type Sample = { atMs: number; value: number };

/** SVG paths in a box of 1000 by 100 units. `span` is the time from the left edge to now. */
export type LineChart = { line: string; area: string; span: string };

/** Draws samples, oldest first, on a scale from 0 to `top`. The line is interrupted where samples are missing. */
export function lineChart(
  samples: readonly Sample[],
  { top, intervalMs, nowMs }: { top: number; intervalMs: number; nowMs: number },
): LineChart {
  const spanMs = Math.max(intervalMs, nowMs - (samples[0]?.atMs ?? nowMs));
  const runs: { x: number; y: number }[][] = [];
  let previousMs = -Infinity;
  for (const { atMs, value } of samples) {
    if (atMs - previousMs > 2.5 * intervalMs) runs.push([]);
    const x = Math.round(1000 * (1 - (nowMs - atMs) / spanMs));
    runs.at(-1)?.push({ x, y: Math.round(1000 * (1 - shareOf(value, top))) / 10 });
    previousMs = atMs;
  }
  const paths = runs.map((run) => ({
    points: run.map(({ x, y }) => `${x} ${y}`).join("L"),
    first: run[0]?.x,
    last: run.at(-1)?.x,
  }));
  return {
    line: paths.map(({ points }) => `M${points}h0`).join(""),
    area: paths.map(({ points, first, last }) => `M${first} 100L${points}L${last} 100Z`).join(""),
    span: formatRoundedDuration(spanMs),
  };
}

/** Returns `value / top`, kept between 0 and 1. Nodes may report any number. */
export function shareOf(value: number, top: number): number {
  const share = value / top;
  return share > 0 && top > 0 ? Math.min(1, share) : 0;
}

/** Returns the top of a scale that fits `highest`: 1, 2, 4, 10, 20, 40 and so on. Half of each is a round number too. */
export function scaleTop(highest: number): number {
  if (!(highest > 1)) return 1;
  const power = 10 ** Math.floor(Math.log10(Math.min(highest, 1e9)));
  return power * ([1, 2, 4].find((step) => step * power >= highest) ?? 10);
}
