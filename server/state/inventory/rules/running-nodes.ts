import { AppError } from "../../../base/lib/errors.ts";
import { namesText } from "../../model/names-text.ts";
import { runningNodesOf } from "../plan-response.ts";
import type { Notes, Proposed } from "./rule.ts";

/** Refuses to remove nodes that are up, or to exchange their machines. */
export function runningNodes({ change, stored, proposed, view }: Proposed): Notes {
  const running = runningNodesOf(change, { stored, proposed }, view.isUp);
  const refusal = (what: string, names: readonly string[] = []): AppError[] => {
    if (names.length === 0) return [];
    const message = `this change would ${what} nodes that are up: ${namesText(names)}`;
    const hint = "shut them down first, or force the change";
    return [new AppError("conflict", message, { hint, reason: { code: "node-is-up" } })];
  };
  return {
    refusals: [
      ...refusal("remove", running.protected),
      ...refusal("exchange the machines of", running.reassigned),
    ],
  };
}
