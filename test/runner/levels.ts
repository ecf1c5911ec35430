import { matchesGlob } from "node:path";
import { hasSubject, type Subject } from "./subjects.ts";

/**
 * Each level includes the ones before it: `quick` is for your work, `ci` for a submission, and `full` is everything.
 * `default` is the first part of `ci`, which a plain `scripts/test` runs.
 */
const levels = ["quick", "default", "ci", "full"] as const;

export type Level = (typeof levels)[number];

export type Selection = {
  /** Absent if the subjects alone select the files. */
  level?: Level;
  subjects?: readonly Subject[];
  patterns: readonly string[];
};

/** The default run adds these files to the static checks and the unit tests. */
export const defaultFiles = [
  "boot/one-core/one-node",
  "compat/stored",
  "interop/dhcp-clients",
  "interop/dhcp-relay",
  "interop/proxy",
  "interop/tftp-clients",
  "interop/http-clients",
  "interop/nfs-ganesha",
  "interop/jobs-mexec",
  "interop/mpmake",
].map((name) => `test/${name}.test.ts`);

const hasAny = (name: string, subjects: readonly Subject[] = []): boolean =>
  subjects.some((subject) => hasSubject(name, subject));

export const isLongFile = (name: string): boolean => name.endsWith(".full.test.ts");

/** Returns the first level that always runs a test file or a static check. */
export function levelOf(name: string): Level {
  if (isLongFile(name)) return "full";
  if (/^(?:static|test\/unit)\//.test(name)) return "quick";
  return defaultFiles.includes(name) ? "default" : "ci";
}

const isInLevel = (name: string, level: Level): boolean =>
  levels.indexOf(levelOf(name)) <= levels.indexOf(level);

/** Returns true if the file runs with its long scenarios, which a short file declares with `longTest`. */
export const runsLong = (name: string, { level, subjects }: Selection): boolean =>
  levelOf(name) !== "quick" && (level === "full" || isLongFile(name) || hasAny(name, subjects));

function matches(name: string, pattern: string): boolean {
  const relative = pattern.replace(/^\.\//, "");
  return name.includes(relative) || matchesGlob(name, relative) || matchesGlob(name, `**/${relative}`);
}

/** Returns the selected names, and the patterns that match none. */
export function select(
  names: readonly string[],
  { level, subjects, patterns }: Selection,
): { selected: string[]; unmatched: string[] } {
  const within = (some: readonly string[], last?: Level): string[] =>
    some.filter((name) => (last !== undefined && isInLevel(name, last)) || hasAny(name, subjects));
  if (patterns.length === 0) return { selected: within(names, level), unmatched: [] };
  // A pattern reaches all short files, and long ones if it matches nothing else. A quick run must stay without root.
  const tried: (Level | undefined)[] =
    level === "quick" || level === undefined ? [level] : [level === "default" ? "ci" : level, "full"];
  const found = patterns.map((pattern) => {
    const matching = names.filter((name) => matches(name, pattern));
    return tried.map((last) => within(matching, last)).find((some) => some.length > 0) ?? [];
  });
  return { selected: found.flat(), unmatched: patterns.filter((_, at) => found[at]?.length === 0) };
}
