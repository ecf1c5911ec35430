import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import { AppError, errnoOf, messageOf } from "../lib/errors.ts";

/** Reads a file named on the command line; `-` is standard input. @throws AppError */
export async function readTextFile(file: string): Promise<string> {
  try {
    // Node makes standard input non-blocking, so readFileSync(0) fails with EAGAIN if the writer is slow.
    return file === "-" ? (await buffer(process.stdin)).toString("utf8") : readFileSync(file, "utf8");
  } catch (error) {
    const code = errnoOf(error) === "ENOENT" ? "not-found" : "environment";
    const name = file === "-" ? "standard input" : file;
    throw new AppError(code, `cannot read ${name}: ${messageOf(error)}`, { cause: error });
  }
}

/** Writes a file atomically: the old content stays until the new content is on disk. @throws AppError */
export function writeTextFile(file: string, text: string, mode: number): void {
  const draft = `${file}.${process.pid}.new`;
  try {
    writeFileSync(draft, text, { mode, flush: true });
    renameSync(draft, file);
  } catch (error) {
    rmSync(draft, { force: true });
    throw new AppError("environment", `cannot write ${file}: ${messageOf(error)}`, { cause: error });
  }
}
