import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { execa } from "execa";

const repository = resolve(import.meta.dirname, "../../..");

/** The head and the agents must work together with those of this release. */
export const previousRelease = { commit: "9983e8be", version: "0.9.0" };

/** Puts the files of a commit into `checkout`, ready to run. */
export async function checkOut(commit: string, checkout: string): Promise<void> {
  mkdirSync(join(checkout, ".node/bin"), { recursive: true });
  await execa({ cwd: repository })`git archive ${commit}`.pipe`tar -x -C ${checkout}`;
  symlinkSync(process.execPath, join(checkout, ".node/bin/node"));
  const own = lockedPackages(repository);
  const hasAll = lockedPackages(checkout).isSubsetOf(own);
  if (hasAll) symlinkSync(join(repository, "node_modules"), join(checkout, "node_modules"));
  else await execa({ cwd: checkout })`npm ci --omit=dev`;
}

/** Returns each package of a checkout's lock file as JSON, with its path. */
function lockedPackages(root: string): Set<string> {
  // The entry without a name is Provision itself, whose version differs.
  const { "": _own, ...packages } = JSON.parse(
    readFileSync(join(root, "package-lock.json"), "utf8"),
  ).packages;
  return new Set(Object.entries(packages).map((entry) => JSON.stringify(entry)));
}
