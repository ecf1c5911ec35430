import type { ComponentStatus } from "../../state/model/responses/head.ts";
import { type Check, ok, warn } from "../../state/model/check.ts";

/** Reports the accounts that a running head does not copy to the nodes. Its status has them after the summary. */
export function accountChecks({ components }: { components: readonly ComponentStatus[] }): Check[] {
  const detail = components.find(({ name }) => name === "accounts")?.detail;
  if (detail === undefined) return [];
  const lines = detail.split("; ");
  if (lines.length === 1) return [ok("accounts", detail)];
  const fix =
    "if nodes need these accounts, correct them, or change cluster.users or accounts in the configuration";
  return [warn("accounts", lines.join("\n"), fix)];
}
