import { findProgram, requireProgram } from "../../base/os/processes.ts";

/** The programs that the head's optional network servers run. */
export const serverPrograms = {
  nat: { program: "nft", debianPackage: "nftables" },
} as const;

type Server = keyof typeof serverPrograms;

export function findServerProgram(server: Server, searchPath: string): string | undefined {
  return findProgram(serverPrograms[server].program, searchPath);
}

/** @throws AppError("environment") that names the missing package */
export function requireServerProgram(server: Server, searchPath: string): string {
  const { program, debianPackage } = serverPrograms[server];
  return requireProgram(program, debianPackage, searchPath);
}
