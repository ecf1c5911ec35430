import { AppError } from "../lib/errors.ts";
import { findProgram } from "../os/processes.ts";

/** The programs that the head's optional network services run. */
export const servicePrograms = {
  nat: { program: "nft", debianPackage: "nftables" },
  ntp: { program: "chronyd", debianPackage: "chrony" },
} as const;

type Service = keyof typeof servicePrograms;

export function findServiceProgram(service: Service, searchPath: string): string | undefined {
  return findProgram(servicePrograms[service].program, searchPath);
}

/** @throws AppError("environment") that names the missing package */
export function requireServiceProgram(service: Service, searchPath: string): string {
  const path = findServiceProgram(service, searchPath);
  if (path !== undefined) return path;
  const { program, debianPackage } = servicePrograms[service];
  throw new AppError("environment", `${program} is not installed`, {
    hint: `apt-get install ${debianPackage}`,
  });
}
