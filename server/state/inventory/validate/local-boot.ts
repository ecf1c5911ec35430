import type { Directory } from "../../model/directory.ts";
import { namesText } from "../../model/names-text.ts";
import type { ClusterNode } from "../../model/node.ts";
import { effectiveSettings } from "../../model/settings/effective.ts";

/** The head uses these settings itself. Templates of other nodes and answer files can read the variables. */
const usedByHead: ReadonlySet<string> = new Set(["boot", "bmc", "variables", "machineKind"]);

/** Returns warnings for the nodes that start their own disk, and so never get some of their settings. */
export function localBootWarnings(nodes: readonly ClusterNode[], directory: Directory): string[] {
  const found = nodes.map((node) => {
    const settings = effectiveSettings(node, directory);
    const unused =
      settings.boot === "local" ? Object.keys(settings).filter((key) => !usedByHead.has(key)) : [];
    return unused.length === 0 ? [] : [{ name: node.name, unused: unused.toSorted().join(", ") }];
  });
  return [...Map.groupBy(found.flat(), ({ unused }) => unused)].map(
    ([unused, some]) =>
      `a node with boot=local does not get these settings: ${unused} (${namesText(some.map(({ name }) => name))})`,
  );
}
