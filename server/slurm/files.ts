import { chmodSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { errnoOf } from "../lib/errors.ts";

/** Creates a directory with exactly this mode, whatever the umask is. */
export function makeDirectory(directory: string, mode: number): void {
  mkdirSync(directory, { recursive: true, mode });
  chmodSync(directory, mode);
}

/** Replaces a file atomically. */
export function replaceFile(file: string, content: string | Uint8Array, mode = 0o644): void {
  const draft = `${file}.new`;
  writeFileSync(draft, content, { mode });
  chmodSync(draft, mode);
  renameSync(draft, file);
}

/** Returns the text of a file, or an empty string if it does not exist. */
export function textOrEmpty(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return "";
    throw error;
  }
}
