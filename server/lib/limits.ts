// Limits on the size of input. Each is checked before the work that it bounds, and its error names it.
// docs/limits.md lists them all; test/unit/docs/limits.test.ts keeps the two equal.

const mebibyte = 1024 * 1024;

export const limits = {
  /** Bytes of one input file: a cluster file, or a file that is imported. */
  inputFileBytes: 32 * mebibyte,
  /** Nodes in the inventory, and names that all ranges of one file expand to. */
  nodes: 200_000,
} as const;

/** Returns "exceeds the limit of 200,000 nodes", for the end of an error message. `unit` is a plural. */
export function exceedsLimit(limit: number, unit: string): string {
  const amount =
    unit === "bytes" && limit % mebibyte === 0
      ? `${limit / mebibyte} MiB`
      : `${limit.toLocaleString("en-US")} ${unit}`;
  return `exceeds the limit of ${amount}`;
}
