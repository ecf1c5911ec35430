/** The digests of an item on this machine and in etcd. A digest is undefined where the item does not exist. */
export type Digests = { local?: string | undefined; shared?: string | undefined };

/** Stands for the shared digest in a base if this head has yet to apply the shared item. */
export const unapplied = "unapplied";

/**
 * - `equal`: the item is the same on both sides, or corresponds as it did at the last comparison.
 * - `publish`: etcd gets this machine's item, or loses the item.
 * - `apply`: this machine gets etcd's item, or loses the item.
 * - `edited`: the item was changed on a head that may not publish it, and stays as it is.
 */
export type Decision = "equal" | "publish" | "apply" | "edited";

/**
 * Compares an item with `base`, its digests after the last comparison. That shows which side has changed, so an edit on a
 * stopped head is not lost, and a head that was off does not bring old files back. If both sides have changed, etcd wins.
 */
export function decide({ local, shared }: Digests, base: Digests, mayPublish: boolean): Decision {
  if (local === shared) return "equal";
  const isEdited = local !== base.local;
  const isOutdated = shared !== base.shared;
  // The head had already seen an unapplied item, so the edit is the later change.
  if (isEdited && mayPublish && (!isOutdated || base.shared === unapplied)) return "publish";
  if (isOutdated || (isEdited && local === undefined)) return "apply";
  return isEdited ? "edited" : "equal";
}
