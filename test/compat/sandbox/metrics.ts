/** Parses Prometheus's text format. */
import type { Json } from "../fixtures.ts";

/** These metrics follow from the inventory and the nodes' reports. The values of all others depend on timing. */
const exactValues = /^provision_(?:nodes?|drained|degraded|remote|discovered|dhcp_pool|accounts)(?:_|$)/;

/** The value of this label of a metric depends on timing or on the version. */
const unstableLabels: Record<string, string> = {
  provision_build_info: "version",
  provision_component_state: "state",
  provision_service_state: "state",
};

/** Returns the type and the series of each metric. A series is keyed by its suffix and its sorted labels. */
export function parseMetrics(text: string): Json {
  const metrics: Record<string, Record<string, Json>> = {};
  let name = "";
  for (const line of text.split("\n")) {
    const [, declared, type = ""] = /^# TYPE (\w+) (\w+)$/.exec(line) ?? [];
    if (declared !== undefined) metrics[(name = declared)] = { type };
    const [, series, labels = "", value] = /^(\w+)(?:{(.*)})? (\S+)$/.exec(line) ?? [];
    const metric = metrics[name];
    if (series === undefined || metric === undefined) continue;
    const unstable = unstableLabels[name];
    const pairs = labels.replaceAll('"', "").split(",");
    const key = pairs
      .map((pair) => (unstable !== undefined && pair.startsWith(`${unstable}=`) ? unstable : pair))
      .sort()
      .join(",");
    metric[`${series.slice(name.length)}{${key}}`] = exactValues.test(name) ? Number(value) : "any";
  }
  // This metric appears only after a timer has fired, so its presence depends on the machine's speed.
  delete metrics["provision_nat_connections_total"];
  return metrics;
}
