import { lstatSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { removeFound, survey } from "../../../base/os/ownership.ts";
import { dkmsLogs } from "../store-areas.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { lastWords } from "../failure.ts";
import { resolveInside } from "../foreign-tree.ts";

/** `module` is `NAME/VERSION`. */
type FailedBuild = { module: string; log: string };

/** Removes the compiler logs of an earlier build from an image's directory in the store. */
export function removeDkmsLogs(directory: string): void {
  removeFound(directory, survey({ path: directory, names: [dkmsLogs], isSelfEvident: true }));
}

/**
 * Returns an error for the DKMS modules that have failed to compile in a tree since `sinceMs`, and saves their logs in `directory`.
 * It reads the tree instead of the output, because a package's own script may have run DKMS.
 */
export function dkmsFailure(root: string, directory: string, sinceMs: number): AppError | undefined {
  const builds = failedBuilds(root, sinceMs);
  if (builds.length === 0) return undefined;
  const files = builds.map(({ module, log }) => {
    const file = path.join(directory, `dkms-${module.replace("/", "-")}.log`);
    writeFileSync(file, log);
    return file;
  });
  return new AppError("environment", builds.flatMap(describe).join("\n"), {
    hint: `a version of the module that supports this kernel, or another kernel; see the compiler's output in ${files.join(" and ")}`,
  });
}

function describe({ module, log }: FailedBuild): string[] {
  const kernel = /^DKMS.* for kernel (\S+)/.exec(log)?.[1];
  const lines = log.split("\n");
  const errors = lines.filter((line) => /\berror\b:/i.test(line)).slice(0, 5);
  return [
    `DKMS failed to build ${module}${kernel === undefined ? "" : ` for the kernel ${kernel}`}:`,
    ...(errors.length > 0 ? errors : lastWords(lines)).map((line) => `  ${line}`),
  ];
}

/** DKMS moves make.log out of the build directory when a build succeeds. */
function failedBuilds(root: string, sinceMs: number): FailedBuild[] {
  const subdirectories = (directory: string): string[] => {
    const place = resolveInside(root, `/var/lib/dkms/${directory}`);
    if (place === undefined || !lstatSync(place).isDirectory()) return [];
    return readdirSync(place, { withFileTypes: true }).flatMap((entry) =>
      entry.isDirectory() ? [path.join(directory, entry.name)] : [],
    );
  };
  return subdirectories("")
    .flatMap(subdirectories)
    .flatMap((module) => {
      const file = resolveInside(root, `/var/lib/dkms/${module}/build/make.log`);
      if (file === undefined) return [];
      const stat = lstatSync(file);
      return stat.isFile() && stat.mtimeMs >= sinceMs ? [{ module, log: readFileSync(file, "utf8") }] : [];
    });
}
