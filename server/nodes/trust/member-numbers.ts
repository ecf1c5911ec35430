import { limits } from "../../base/lib/limits.ts";

// A member's number has 16 bits in gossip. A node's ID is never reused, because credentials and wipe orders refer to it, so IDs
// outgrow that. A node whose ID fits uses it as its number, and each later node borrows a number that no node has any more.

/** Certificates with this number and a boot below `firstBoot` belong to a node that has been removed. */
export type MemberNumber = { number: number; firstBoot: number };

/** Returns the numbers in a stored list, by node ID. */
export function parseNumbers(text: string): Map<number, MemberNumber> {
  return new Map(
    (text.match(/\S+/g) ?? []).map((entry) => {
      const [nodeId = 0, number = nodeId, firstBoot = 0] = entry.split(":").map(Number);
      return [nodeId, { number, firstBoot }];
    }),
  );
}

/** Returns the stored form: `ID` or `ID:NUMBER:FIRST_BOOT` for each member, separated by spaces. */
export function numbersText(numbers: ReadonlyMap<number, MemberNumber>): string {
  return [...numbers]
    .map(([nodeId, { number, firstBoot }]) =>
      number === nodeId ? nodeId : `${nodeId}:${number}:${firstBoot}`,
    )
    .join(" ");
}

/** Numbers these nodes. Each keeps the number that it had `before`. If the numbers run out, the newest nodes get none. */
export function assignNumbers(
  nodeIds: readonly number[],
  before: ReadonlyMap<number, MemberNumber>,
  firstBoot: number,
): Map<number, MemberNumber> {
  const numbers = new Map<number, MemberNumber>();
  for (const id of nodeIds) {
    const own = id <= limits.members ? { number: id, firstBoot: 0 } : before.get(id);
    if (own !== undefined) numbers.set(id, own);
  }
  const taken = new Set([0, ...numbers.values().map(({ number }) => number)]);
  const waiting = nodeIds.filter((id) => !numbers.has(id)).sort((one, other) => one - other);
  // The search starts where the IDs have arrived, so that a number is reused as late as possible.
  let number = ((waiting[0] ?? 1) - 1) % limits.members;
  for (const id of waiting.slice(0, limits.members + 1 - taken.size)) {
    do number = (number % limits.members) + 1;
    while (taken.has(number));
    numbers.set(id, { number, firstBoot });
  }
  return numbers;
}
