import { isDeepStrictEqual } from "node:util";
import { orUndefined } from "../../base/lib/errors.ts";
import type { Templates } from "../../base/template/engine.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { traitsOf } from "./files/listed-node.ts";
import { siteDialect } from "./files/site-dialect.ts";
import { siteNames } from "./files/site-names.ts";

/**
 * Returns the nodes whose templates a change to other nodes or to groups can break: a template may read the variables of all nodes,
 * or test for a variable or group that the change removes.
 */
export function dependentNodes(templates: Templates, stored: Directory, proposed: Directory): ClusterNode[] {
  const [before, after] = [siteNames(stored), siteNames(proposed)];
  const lostVariables = before.variables.difference(after.variables);
  const losesGroup = !before.groups.isSubsetOf(after.groups);
  let traitsDiffer = stored.nodes().length !== proposed.nodes().length;
  for (const node of proposed.nodes()) {
    const former = stored.byName(node.name);
    traitsDiffer ||=
      former === undefined || !isDeepStrictEqual(traitsOf(former, stored), traitsOf(node, proposed));
  }
  if (!traitsDiffer && !losesGroup && lostVariables.size === 0) return [];

  const verdicts = new Map<string, boolean>();
  const canBreak = (template: string): boolean => {
    let verdict = verdicts.get(template);
    if (verdict === undefined) {
      // A template that cannot be compiled is broken already.
      const words = orUndefined(() => templates.words(template)) ?? new Set<string>();
      verdict =
        (traitsDiffer && siteDialect.distinguishesNodes(words)) ||
        (losesGroup && words.has("inGroup")) ||
        !lostVariables.isDisjointFrom(words);
      verdicts.set(template, verdict);
    }
    return verdict;
  };
  return proposed
    .nodes()
    .filter((node) =>
      Object.values(effectiveSettings(node, proposed).files ?? {}).some(
        ({ template }) => template !== undefined && canBreak(template),
      ),
    );
}
