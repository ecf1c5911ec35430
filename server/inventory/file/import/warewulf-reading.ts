import type { PlacedYaml } from "../../../lib/placed-yaml.ts";
import type { ImportNotes } from "./notes.ts";

export type Entry = Readonly<Record<string, unknown>>;

/** One file being read. */
export type Reading = { yaml: PlacedYaml; notes: ImportNotes };

export function lineOf({ yaml }: Reading, path: readonly string[]): number {
  return yaml.positionOf(path).line;
}

/** Notes each value at a place by itself; those that are secret are not shown. */
export function leave(reading: Reading, path: readonly string[], why: string, value?: unknown): void {
  const inside =
    Array.isArray(value) && value.every((item) => textOf(item) !== "") ? undefined : asRecord(value);
  if (inside !== undefined && Object.keys(inside).length > 0) {
    for (const [key, part] of Object.entries(inside)) leave(reading, [...path, key], why, part);
    return;
  }
  const isSecret = path.some((key) => /password|secret|token/i.test(key));
  const shown = Array.isArray(value) ? value.map(textOf).join(", ") : textOf(value);
  const told = shown === "" || isSecret ? "" : `: ${shown}`;
  reading.notes.leave(lineOf(reading, path), path.join(" > ") + told, why);
}

function asRecord(value: unknown): Entry | undefined {
  return typeof value === "object" && value !== null ? (value as Entry) : undefined;
}

/** A scalar as text; nothing of what is none. */
export function textOf(value: unknown): string {
  return typeof value === "string" || typeof value === "number" || typeof value === "boolean"
    ? String(value)
    : "";
}

export function asEntry(value: unknown): Entry | undefined {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? (value as Entry) : undefined;
}

export function isEmpty(value: unknown): boolean {
  return (
    value === undefined ||
    value === null ||
    value === "" ||
    (typeof value === "object" && Object.keys(value).length === 0)
  );
}

export function leaveUnknown(
  reading: Reading,
  path: readonly string[],
  entry: Entry,
  known: ReadonlySet<string>,
  why = "is no key of Warewulf 4 that is known here",
): void {
  for (const [key, value] of Object.entries(entry))
    if (!known.has(key) && !isEmpty(value)) leave(reading, [...path, key], why, value);
}
