import { readFile } from "node:fs/promises";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../state/model/image-architecture.ts";
import { nativeProgram } from "./files/native-program.ts";

/** The mexec binary of an architecture, or the reason why there is none. */
export type CrossProgram = { mexec?: Uint8Array; error?: AppError };

/** A failure is remembered for this long, so that a rack that boots at once causes one attempt. */
const retryAfterMs = 5000;

/** Compiles mexec for nodes of another architecture than the head's, when the first such node needs it. */
export class CrossPrograms {
  readonly #directory: string;
  readonly #attempts = new Map<ImageArchitecture, { result: Promise<CrossProgram>; failedAtMs?: number }>();
  #compiled = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Tries again after a failure, because the compiler may have been installed since. */
  of(architecture: ImageArchitecture): Promise<CrossProgram> {
    const known = this.#attempts.get(architecture);
    const isStale = known?.failedAtMs !== undefined && performance.now() - known.failedAtMs > retryAfterMs;
    if (known !== undefined && !isStale) return known.result;
    const result = this.#compile(architecture);
    this.#attempts.set(architecture, { result });
    return result;
  }

  /** Increases when a binary has become available. */
  revision(): number {
    return this.#compiled;
  }

  async #compile(architecture: ImageArchitecture): Promise<CrossProgram> {
    try {
      const mexec = await readFile(await nativeProgram(this.#directory, architecture));
      this.#compiled += 1;
      return { mexec };
    } catch (cause) {
      const error =
        cause instanceof AppError
          ? cause
          : new AppError("environment", `cannot store mexec for ${architecture}: ${messageOf(cause)}`, {
              cause,
            });
      this.#attempts.set(architecture, { result: Promise.resolve({ error }), failedAtMs: performance.now() });
      return { error };
    }
  }
}
