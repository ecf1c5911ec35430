import { isAbsolute } from "node:path";
import { architectureNames, hostArchitecture, type ImageArchitecture } from "../model/image-architecture.ts";
import { execa } from "../../base/os/execa.ts";
import { prebuiltNativeProgram } from "../../paths.ts";

/** Returns the name of the C compiler for another architecture than this machine's. */
export function crossCompiler(architecture: ImageArchitecture): string {
  return `${architectureNames[architecture].triplet}-gcc`;
}

/** Returns the Debian packages that this machine lacks to provide mexec for another architecture. */
export async function missingCrossPackages(architecture: ImageArchitecture): Promise<string[]> {
  if (architecture === hostArchitecture || prebuiltNativeProgram(architecture) !== undefined) return [];
  const compiler = `gcc-${architectureNames[architecture].triplet.replace("_", "-")}`;
  const library = `libc6-dev-${architecture}-cross`;
  const { failed, stdout } = await execa(crossCompiler(architecture), ["-print-file-name=libc.a"], {
    reject: false,
  });
  if (failed) return [compiler, library];
  // The compiler prints the bare name of a library that it cannot find.
  return isAbsolute(stdout) ? [] : [library];
}
