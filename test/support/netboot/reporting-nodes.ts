import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Rack, RackHost } from "../network/netns.ts";
import type { ReportingNode } from "./reporting-nodes-driver.ts";

/** Boots simulated nodes from `host`, and keeps them reporting. Resolves with a function that stops them. */
export async function startReportingNodes(
  rack: Rack,
  host: RackHost,
  { base, directory, nodes }: { base: string; directory: string; nodes: readonly ReportingNode[] },
): Promise<() => Promise<void>> {
  const file = join(directory, "reporting-nodes.json");
  writeFileSync(file, JSON.stringify(nodes));
  const child = rack.spawn(host, [
    process.execPath,
    join(import.meta.dirname, "reporting-nodes-driver.ts"),
    base,
    file,
  ]);
  const failure = await Promise.race([
    once(child.stdout ?? process.stdin, "data").then(() => undefined),
    child,
  ]);
  if (failure !== undefined) throw new Error(`the simulated nodes did not boot: ${String(failure.stderr)}`);
  return async () => {
    child.stdin?.end();
    await child;
  };
}
