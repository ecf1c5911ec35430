import type { ValidationError } from "../../base/lib/errors.ts";
import type { Rule } from "../../state/inventory/rules/rule.ts";
import { rejection } from "../../state/model/inventory-errors.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { usesHeadFiles } from "../../state/model/settings/head-files.ts";
import type { TrialRenderings } from "./trial-renderings.ts";

/**
 * Returns the rule that renders the administrator's templates, so that an error is found now and not during a boot. It renders the
 * touched nodes and those that depend on the change, and ignores the errors that they have already.
 */
export function renderedTemplates(trials: Pick<TrialRenderings, "errors" | "dependentNodes">): Rule {
  return async ({ stored, proposed, touched }) => {
    const owners = [...proposed.groups(), ...proposed.nodes()];
    if (proposed === stored || !owners.some(({ settings }) => usesHeadFiles(settings))) return {};
    const changed = touched.filter((node) => usesHeadFiles(effectiveSettings(node, proposed)));
    const others = touched.length < proposed.nodes().length ? trials.dependentNodes(stored, proposed) : [];
    const nodes = [...new Set([...changed, ...others])];
    const errors = await trials.errors(nodes, proposed);
    if (errors.length === 0) return {};
    const former = nodes.flatMap(({ id }) => stored.byId(id) ?? []);
    const existing = new Set((await trials.errors(former, stored)).map(errorKey));
    return {
      errors: errors.filter((error) => !existing.has(errorKey(error))),
      rejection: { message: rejection.templates, reason: { code: "template-errors" } },
    };
  };
}

function errorKey({ path, message }: ValidationError): string {
  return JSON.stringify([path, message]);
}
