import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { AppError, errnoOf, messageOf } from "../lib/errors.ts";

/** The text of a file that is named on the command line; `-` is standard input. @throws AppError */
export function readTextFile(file: string): string {
  try {
    return readFileSync(file === "-" ? 0 : file, "utf8");
  } catch (error) {
    const code = errnoOf(error) === "ENOENT" ? "not-found" : "environment";
    throw new AppError(code, `cannot read ${file}: ${messageOf(error)}`, { cause: error });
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
