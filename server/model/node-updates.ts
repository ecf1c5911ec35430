/** How a running node differs from what the head would give it now. */
export type NodeUpdates = {
  /** True until the node has applied the latest live update. */
  behind: boolean;
  /** The changes that only a reboot applies, such as `image`, `network` or `agent`. */
  rebootFor: readonly string[];
  /** The files and account sources that the head cannot read or render. The node keeps their last good state. */
  errors: readonly string[];
};

/** Summarizes the state for a table: `current`, or `behind, reboot needed (image)`. */
export function updatesText({ behind, rebootFor, errors }: NodeUpdates): string {
  const parts = [
    ...(errors.length === 0 ? [] : ["error"]),
    ...(behind ? ["behind"] : []),
    ...(rebootFor.length === 0 ? [] : [`reboot needed (${rebootFor.join(", ")})`]),
  ];
  return parts.join(", ") || "current";
}
