import { naturalOrder } from "../../../common/natural-order.ts";

/** Returns the value that most machines have, and how many have it. A tie goes to the greater one, such as the newer version. */
export function commonest(values: readonly string[]): { value: string; count: number } {
  const counts = new Map<string, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  let best = { value: "", count: 0 };
  for (const [value, count] of counts) {
    const isGreater = (): boolean =>
      best.value === none || (value !== none && naturalOrder(value, best.value) > 0);
    if (count > best.count || (count === best.count && isGreater())) best = { value, count };
  }
  return best;
}

const none = "none";

/** Describes a set of parts, whatever their order: `2 × 960 GB SSD, 1 × 4 TB HDD`. */
export function countParts(parts: readonly string[]): string {
  const groups = [...Map.groupBy(parts, (part) => part)].toSorted(([one], [other]) =>
    naturalOrder(one, other),
  );
  return groups.map(([part, { length }]) => `${length} × ${part}`).join(", ") || none;
}

/** Returns the middle value, or the greater of the two in the middle. */
export function median(values: readonly number[]): number {
  return Float64Array.from(values).sort()[values.length >> 1] ?? 0;
}
