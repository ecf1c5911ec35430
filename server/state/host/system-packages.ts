import { existsSync, readFileSync } from "node:fs";
import { parseEnv } from "node:util";
import { AppError } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { packageInstallScript } from "../../paths.ts";
import { findProgram } from "../../base/os/processes.ts";
import type { Requirement } from "./requirements.ts";

/** The operating system of this machine. `isSupported`: Provision can install its packages there. */
export type Distribution = { name: string; isSupported: boolean };

/** Reads os-release(5). */
export function readDistribution(): Distribution {
  const file = ["/etc/os-release", "/usr/lib/os-release"].find((each) => existsSync(each));
  const fields = file === undefined ? {} : parseEnv(readFileSync(file, "utf8"));
  return {
    name: fields["PRETTY_NAME"] ?? "an unknown distribution",
    isSupported: fields["ID"] === "debian" && ["12", "13"].includes(fields["VERSION_ID"] ?? ""),
  };
}

/** Returns the requirements that are not met. Queries dpkg on Debian, and looks for programs and files elsewhere. */
export async function missingRequirements(
  requirements: readonly Requirement[],
  distribution: Distribution,
  searchPath: string,
): Promise<readonly Requirement[]> {
  if (distribution.isSupported) {
    const names = requirements.map(({ debianPackage }) => debianPackage);
    const { stdout } = await execa(packageInstallScript, ["--list", ...names], { lines: true });
    return requirements.filter(({ debianPackage }) => stdout.includes(debianPackage));
  }
  return requirements.filter(
    ({ check }) =>
      check !== undefined &&
      (check.startsWith("/") ? !existsSync(check) : findProgram(check, searchPath) === undefined),
  );
}

/** Installs Debian packages without starting their services. Progress and apt's errors go to standard error. */
export async function installDebianPackages(names: readonly string[]): Promise<void> {
  // Ctrl-C reaches apt-get through the terminal; killing it here could leave dpkg half-way.
  const { failed } = await execa(packageInstallScript, names, { stdio: ["ignore", 2, 2], reject: false });
  if (failed) throw new AppError("environment", `cannot install ${names.join(", ")}`);
}
