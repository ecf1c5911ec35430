// Limits on the size of input. Each is checked before the work that it bounds, and its error names it.
// docs/limits.md lists them all; test/unit/docs/limits.test.ts keeps the two equal.

const mebibyte = 1024 * 1024;

export const limits = {
  /** Bytes of one input file: a cluster file, or a file that is imported. */
  inputFileBytes: 16 * mebibyte,
  /** Nodes in the inventory, and names that all ranges of one file expand to. */
  nodes: 200_000,
  /** Characters of a node's whole kernel command line: COMMAND_LINE_SIZE of x86 and arm64, less the final NUL. */
  kernelCommandLine: 2047,
  /** Different errors reported for one request or file. Beyond that, most have the same cause. */
  errors: 200,
  /** Characters printed of one line of an error. */
  errorLine: 2000,
} as const;

/** Returns "exceeds the limit of 200,000 nodes", for the end of an error message. `unit` is a plural. */
export function exceedsLimit(limit: number, unit: string): string {
  const amount =
    unit === "bytes" && limit % mebibyte === 0
      ? `${limit / mebibyte} MiB`
      : `${limit.toLocaleString("en-US")} ${unit}`;
  return `exceeds the limit of ${amount}`;
}

/** Shortens text for an error message. */
export function clipped(text: string, length: number = limits.errorLine): string {
  return text.length <= length ? text : `${text.slice(0, length - 1)}…`;
}
