import { copyFile } from "node:fs/promises";
import { join } from "node:path";

/** Environment for a process that compiles mexec or the library for Ganesha: its compilers reuse the results of earlier tests. */
export const cachedCompilerEnv = {
  PATH: `${join(import.meta.dirname, "../cached-cc")}:${process.env["PATH"] ?? ""}`,
};

/** Calls `nativeProgram` with the caching compiler. The build that PROVISION_TEST_NATIVE_PROGRAM names then replaces the program. */
export async function cachedNativeProgram(directory: string): Promise<string> {
  // The runner imports this file, and must start even if the product does not load.
  const { nativeProgram } = await import("../../../server/nodes/overlay/files/native-program.ts");
  const path = process.env["PATH"];
  process.env["PATH"] = cachedCompilerEnv.PATH;
  try {
    const program = await nativeProgram(directory);
    const replacement = process.env["PROVISION_TEST_NATIVE_PROGRAM"];
    if (replacement !== undefined) await copyFile(replacement, program);
    return program;
  } finally {
    process.env["PATH"] = path;
  }
}
