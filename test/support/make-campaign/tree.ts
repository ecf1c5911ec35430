import { createHash } from "node:crypto";
import {
  lchownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { Files } from "./project.ts";

const namesBelow = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" });

export const sortLines = (text: string): string => text.split("\n").toSorted().join("\n");

/** Writes files below a directory, and gives the whole directory to a user. */
export function writeTree(directory: string, files: Files, user: number): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode: text.startsWith("#!") ? 0o755 : 0o644 });
  }
  for (const name of [".", ...namesBelow(directory)]) lchownSync(join(directory, name), user, user);
}

function describeContent(path: string): string {
  const bytes = readFileSync(path);
  if (path.endsWith(".log")) return sortLines(bytes.toString());
  if (path.endsWith(".db") && bytes.length > 0) {
    using database = new DatabaseSync(path, { readOnly: true });
    return JSON.stringify(database.prepare("select n from t order by n").all());
  }
  return bytes.length < 300 ? bytes.toString("latin1") : createHash("sha256").update(bytes).digest("hex");
}

/** Returns the type, mode, link count and content of everything below a directory. Logs and databases are sorted. */
export function describeTree(directory: string): Files {
  const entries = namesBelow(directory).map((name) => {
    const path = join(directory, name);
    const status = lstatSync(path);
    const content = status.isFile()
      ? describeContent(path)
      : status.isSymbolicLink()
        ? readlinkSync(path)
        : "";
    return [name, `${status.mode.toString(8)} ${status.nlink} ${content}`];
  });
  return Object.fromEntries(entries);
}
