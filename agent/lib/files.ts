import { readdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { orUndefined } from "../../common/errors.ts";
import { parseJson } from "../../common/parse-json.ts";

/** Replaces a file atomically with one that by default only its owner can read. It does not flush, because the agent's files are in RAM. */
export function replaceFile(file: string, content: string, mode = 0o600): void {
  const draft = `${file}.new`;
  rmSync(draft, { force: true });
  try {
    writeFileSync(draft, content, { mode, flag: "wx" });
    renameSync(draft, file);
  } finally {
    rmSync(draft, { force: true });
  }
}

/**
 * Returns the trimmed text of a file. Returns undefined if it is missing or unreadable, as `carrier` and `speed` are for an
 * interface that is down.
 */
export function readText(file: string): string | undefined {
  return orUndefined(() => readFileSync(file, "utf8").trim());
}

/** Returns the value in a JSON file, or undefined if the file is missing, unreadable or damaged. */
export function readJson(file: string): unknown {
  return parseJson(readText(file) ?? "");
}

/** Returns the sorted names in a directory, or none if it cannot be read. */
export function listOrEmpty(directory: string): string[] {
  return orUndefined(() => readdirSync(directory).sort()) ?? [];
}

/** Resolves the symbolic links in a path. Returns the path unchanged if it does not exist. */
export function realPath(path: string): string {
  return orUndefined(() => realpathSync(path)) ?? path;
}
