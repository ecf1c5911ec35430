import { dirname } from "node:path";
import type { Job } from "./plan.ts";

/** A unit test file with a line that starts like this shares no process. */
export const ownProcessMarker = "// This file needs its own process, because";

/** A folder with fewer files joins its parent. */
const smallestBatch = 12;

/**
 * Replaces the unit test files of each folder with one job, because loading the product takes longer than the tests of most files.
 * A batch takes the position of its first file.
 */
export function batchUnitTests(jobs: readonly Job[], read: (file: string) => string): Job[] {
  const shared = jobs
    .map(({ name }) => name)
    .filter((name) => name.startsWith("test/unit/") && !`\n${read(name)}`.includes(`\n${ownProcessMarker}`));
  const folderOf = (path: string): string => {
    const folder = dirname(path);
    const isLarge = shared.filter((name) => name.startsWith(`${folder}/`)).length >= smallestBatch;
    return isLarge || folder === "test/unit" ? folder : folderOf(folder);
  };
  const batches = Map.groupBy(jobs, ({ name }) => (shared.includes(name) ? folderOf(name) : name));
  return [...batches].flatMap(([folder, members]) => {
    const [first] = members;
    if (first === undefined || members.length === 1) return members;
    const files = members.map(({ name }) => name).toSorted();
    return [{ ...first, name: `${folder}/ (${files.length} files)`, files }];
  });
}
