import { join } from "node:path";
import { nativeProgram } from "../../server/nodes/overlay/files/native-program.ts";

/** Environment for a process that compiles mexec: its `cc` reuses the result of an earlier test. */
export const cachedCompilerEnv = {
  PATH: `${join(import.meta.dirname, "cached-cc")}:${process.env["PATH"] ?? ""}`,
};

/** Calls `nativeProgram` with the caching compiler. */
export async function cachedNativeProgram(directory: string): Promise<string> {
  const path = process.env["PATH"];
  process.env["PATH"] = cachedCompilerEnv.PATH;
  try {
    return await nativeProgram(directory);
  } finally {
    process.env["PATH"] = path;
  }
}
