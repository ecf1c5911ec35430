/** Files with one JSON value in each line, which are valid for one boot. The first line has the field `boot`. */
import { parseJson } from "../../../common/parse-json.ts";
import { readText } from "../../lib/files.ts";

export const bootId = readText("/proc/sys/kernel/random/boot_id");

/** Returns the complete lines, or none if the file is missing or of another boot. */
export function readLines(path: string): unknown[] {
  const lines = (readText(path) ?? "").split("\n").map(parseJson);
  const header = lines[0] as { boot?: string } | undefined;
  return header !== undefined && header.boot === bootId ? lines.filter((line) => line !== undefined) : [];
}

export function linesOf(values: readonly object[]): string {
  return values.map((value) => `${JSON.stringify(value)}\n`).join("");
}
