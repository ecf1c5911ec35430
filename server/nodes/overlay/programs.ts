import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { AppError } from "../../base/lib/errors.ts";
import { type Bundles, bundlePrograms, type NodePrograms } from "../../state/host/agent-bundle.ts";
import { nativeProgram } from "./files/native-program.ts";

/** These programs run on nodes and on the head. `native` is the path of the head's mexec, and `error` is the reason if it is missing. */
export type Programs = NodePrograms & Bundles & { native?: string; error?: string };

/** Bundles the agent and compiles mexec. */
export async function makePrograms(stateDirectory: string): Promise<Programs> {
  const compile = async (): Promise<Pick<Programs, "native" | "mexec" | "error">> => {
    try {
      const native = await nativeProgram(join(stateDirectory, "native"));
      return { native, mexec: await readFile(native) };
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      return { error: `${error.message}${error.hint === undefined ? "" : `; ${error.hint}`}` };
    }
  };
  const [bundles, native] = await Promise.all([bundlePrograms(), compile()]);
  return { ...bundles, ...native };
}
