import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** This committed file has one line for each long test that has ever passed. */
export const lastPassesFile = "test/last-passes.txt";

export type LastPass = { digest: string; seconds: number };

const heading =
  "# scripts/test writes the last pass of each long test here: its file, the digest of its source, and its seconds.";

/** @throws Error if a line is no entry, such as the marker of a conflict */
export function readLastPasses(checkout: string): Map<string, LastPass> {
  const path = join(checkout, lastPassesFile);
  const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n") : [];
  const passes = new Map<string, LastPass>();
  for (const [at, line] of lines.entries()) {
    if (line === "" || line.startsWith("#")) continue;
    const [, file, digest, seconds] = /^(\S+) ([\da-f]+) (\d+)$/.exec(line) ?? [];
    if (file === undefined || digest === undefined)
      throw new Error(`${lastPassesFile}:${at + 1}: expected "FILE DIGEST SECONDS", found "${line}"`);
    passes.set(file, { digest, seconds: Number(seconds) });
  }
  return passes;
}

/** Replaces the entry of one test, and drops those of deleted files. It reads the file again, because another run may have written it. */
export function writeLastPass(checkout: string, file: string, pass: LastPass): void {
  const lines = [...readLastPasses(checkout).set(file, pass)]
    .filter(([name]) => existsSync(join(checkout, name)))
    .map(([name, { digest, seconds }]) => `${name} ${digest} ${seconds}`);
  writeFileSync(join(checkout, lastPassesFile), `${[heading, ...lines.toSorted()].join("\n")}\n`);
}
