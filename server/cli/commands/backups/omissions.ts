import type { Omission } from "../../../state/store/head-files.ts";

/** Returns the lines that list what a backup does not contain. */
export function omissionLines(omitted: readonly Omission[]): string[] {
  if (omitted.length === 0) return [];
  return ["not in the backup:", ...omitted.map(({ path, reason }) => `  ${path}: ${reason}`)];
}
