import type { NodeResponse } from "./responses/nodes.ts";

/** The configuration changes that a running node has not applied yet. */
export type NodeUpdates = NonNullable<NodeResponse["updates"]>;

/** Summarizes a node's pending updates for a table, such as `current` or `behind, reboot needed (image)`. */
export function updatesText({ behind, rebootFor, errors }: NodeUpdates): string {
  const parts = [
    ...(errors.length === 0 ? [] : ["error"]),
    ...(behind ? ["behind"] : []),
    ...(rebootFor.length === 0 ? [] : [`reboot needed (${rebootFor.join(", ")})`]),
  ];
  return parts.join(", ") || "current";
}
