import { existsSync } from "node:fs";
import { AppError } from "../../base/lib/errors.ts";
import { type Distribution, readDistribution } from "../../base/os/distribution.ts";
import { execa } from "../../base/os/execa.ts";
import { findProgram } from "../../base/os/processes.ts";
import { packageName, systemPath } from "../../base/os/system-packages.ts";
import { packageInstallScript } from "../../paths.ts";
import { nodeImagePackage } from "../model/arch.ts";
import type { Requirement } from "./requirements.ts";

/** Returns the name under which Provision can install a Debian package on a distribution, or undefined if it cannot. */
export function installableName(debianPackage: string, distribution: Distribution): string | undefined {
  return distribution.isSupported ? packageName(debianPackage, distribution.family) : undefined;
}

/** Returns the requirements that are not met. Queries the package manager, and looks for programs and files that it does not have. */
export async function missingRequirements(
  requirements: readonly Requirement[],
  distribution: Distribution,
  searchPath: string,
): Promise<readonly Requirement[]> {
  const names = requirements.flatMap(
    ({ debianPackage }) => installableName(debianPackage, distribution) ?? [],
  );
  const absent =
    names.length === 0
      ? []
      : (await execa(packageInstallScript, [...managerFlag(), "--list", ...names], { lines: true })).stdout;
  const hasLab = requirements.some(({ kind }) => kind === "lab");
  return requirements.filter(({ debianPackage, check }) => {
    // The lab still needs Debian's iPXE, for machines with several NICs.
    const isReplaced = debianPackage === "ipxe" && existsSync(nodeImagePackage.loaders);
    if (isReplaced && (distribution.family === "el" || !hasLab)) return false;
    const name = installableName(debianPackage, distribution);
    if (name !== undefined) return absent.includes(name);
    if (check === undefined) return false;
    return check.startsWith("/")
      ? !existsSync(systemPath(check))
      : findProgram(check, searchPath) === undefined;
  });
}

/** Installs packages of this distribution without starting their services. Progress and errors go to standard error. */
export async function installPackages(names: readonly string[]): Promise<void> {
  // Ctrl-C reaches the package manager through the terminal; killing it here could leave a package half installed.
  const { failed } = await execa(packageInstallScript, [...managerFlag(), ...names], {
    stdio: ["ignore", 2, 2],
    reject: false,
  });
  if (failed) throw new AppError("environment", `cannot install ${names.join(", ")}`);
}

function managerFlag(): string[] {
  return readDistribution().family === "el" ? ["--dnf"] : [];
}
