import { spawnSync } from "node:child_process";
import { globSync } from "node:fs";
import { modulesOf } from "./inputs.ts";
import { defaultFiles } from "./levels.ts";
import { type Job, needsRoot } from "./plan.ts";

/** Returns the arguments of `scripts/test-packages` that select the packages for these jobs. */
export function packageSelection(jobs: readonly Job[], checkout = "."): string[] {
  const asRoot = jobs.filter((job) => needsRoot(job)).map(({ name }) => name);
  if (asRoot.length === 0) return ["--unit"];
  if (asRoot.every((name) => defaultFiles.includes(name))) return ["--default"];
  // Without the product's files, an import of one of them would stand for every test module of the same name.
  const files = globSync("{agent,common,docs,packaging,server,test}/**/*.ts", { cwd: checkout });
  const sources = new Map(files.map((file) => [file, ""]));
  return modulesOf(asRoot, sources, checkout);
}

/** Returns the Debian packages that `installPackages` would install or unpack. */
export function missingPackages(jobs: readonly Job[]): string[] {
  const { stdout } = spawnSync("scripts/test-packages", ["--list", ...packageSelection(jobs)], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
  return stdout.split("\n").filter((line) => line !== "");
}

/** Sets up the machine for these jobs. The scripts name each package before they install it. Returns false if one has failed. */
export function installPackages(jobs: readonly Job[]): boolean {
  const succeeds = (script: string, args: readonly string[]): boolean =>
    spawnSync(script, args, { stdio: ["ignore", process.stderr, process.stderr] }).status === 0;
  return (
    succeeds("scripts/test-packages", packageSelection(jobs)) &&
    (!jobs.some((job) => needsRoot(job)) || succeeds("scripts/setup", ["--quiet"]))
  );
}
