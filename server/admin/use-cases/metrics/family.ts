import { Counter, Gauge, Registry } from "@prometheus-io/client";

export type Labels = Readonly<Record<string, string>>;

export type Sample = readonly [value: number, labels?: Labels];

/** A metric whose values are read from the head's state at each scrape. A name that ends in `_total` is a counter. */
export type Family<Source> = {
  name: `provision_${string}`;
  help: string;
  samples: (source: Source) => readonly Sample[];
};

/**
 * Renders samples in Prometheus's text format, or nothing if there are none. A long family is rendered in several
 * pieces, of which only the first has `withHeader`.
 */
export async function renderSamples(
  { name, help }: Pick<Family<never>, "name" | "help">,
  samples: readonly Sample[],
  withHeader = true,
): Promise<string> {
  if (samples.length === 0) return "";
  const registry = new Registry();
  const labelNames = [...new Set(samples.flatMap(([, labels = {}]) => Object.keys(labels)))];
  const options = { name, help, labelNames, registers: [registry] };
  const metric: { inc: (labels: Labels, value: number) => void } = name.endsWith("_total")
    ? new Counter(options)
    : new Gauge(options);
  for (const [value, labels = {}] of samples) metric.inc(labels, value);
  const text = await registry.metrics();
  return withHeader ? text : text.replace(/^#.*\n#.*\n/, "");
}
