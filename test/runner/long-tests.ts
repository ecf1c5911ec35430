import { digestOf, modulesOf, type Sources } from "./inputs.ts";
import { type LastPass, readLastPasses } from "./last-passes.ts";
import { isLongFile, levelOf } from "./levels.ts";
import type { Outcome } from "./schedule.ts";
import { hasSubject, isWithin, sourcesOf, subjectNames } from "./subjects.ts";

export type LongTest = {
  file: string;
  /** False only if its last pass was with the present source. */
  isOutdated: boolean;
  /** The duration of its last pass; absent if it has never passed. */
  seconds?: number;
};

const longScenarios = "test/support/general/long-test.ts";

/** Returns true for a `.full` file, and for a short file that has long scenarios. */
export const isLongTest = (file: string, sources: Sources, checkout: string): boolean =>
  isLongFile(file) ||
  (file.startsWith("test/") &&
    levelOf(file) !== "quick" &&
    modulesOf([file], sources, checkout).includes(longScenarios));

/**
 * Returns a digest of the source of a test's subjects, and of the test with its parts and pages. The support modules count only where a
 * subject lists them, because nearly every test uses the same ones.
 */
export function sourceDigest(file: string, sources: Sources, checkout: string): string {
  const paths = subjectNames.filter((subject) => hasSubject(file, subject)).flatMap(sourcesOf);
  const own = modulesOf([file], sources, checkout, (module) => !module.startsWith("test/support/"));
  return digestOf([...sources].filter(([path]) => own.includes(path) || isWithin(path, paths)));
}

/** Returns the long tests among these files, sorted by their paths. */
export function findLongTests(files: readonly string[], sources: Sources, checkout: string): LongTest[] {
  const passes = readLastPasses(checkout);
  return files
    .filter((file) => isLongTest(file, sources, checkout))
    .toSorted()
    .map((file) => {
      const pass = passes.get(file);
      if (pass === undefined) return { file, isOutdated: true };
      return {
        file,
        isOutdated: pass.digest !== sourceDigest(file, sources, checkout),
        seconds: pass.seconds,
      };
    });
}

/** Returns the entry that an outcome has earned, if any. `sources` are those with which its job has started. */
export function passOf(
  { job, passed, failed, startMs, endMs }: Outcome,
  sources: Sources,
  checkout: string,
): LastPass | undefined {
  if (job.long !== true || failed > 0 || passed === 0 || !isLongTest(job.name, sources, checkout))
    return undefined;
  return { digest: sourceDigest(job.name, sources, checkout), seconds: Math.ceil((endMs - startMs) / 1000) };
}

/** CI cannot commit, and a test that rewrites its expected output has compared nothing. */
export const recordsPasses = (env: NodeJS.ProcessEnv): boolean =>
  env["CI"] !== "true" && env["UPDATE_GOLDEN"] !== "1";
