// The database's header records the last release that has opened it, because that release may not have written a backup yet.
// Releases before 0.7.0 leave 0 there when they create or restore a database.
import type { DatabaseSync } from "node:sqlite";
import { crc32 } from "node:zlib";
import { provisionVersion } from "../../../paths.ts";

/** SQLite stores a signed number of 32 bits. */
const mark = crc32(provisionVersion) >>> 1;

export function hasReleaseMark(raw: DatabaseSync): boolean {
  return raw.prepare("PRAGMA user_version").get()?.["user_version"] === mark;
}

export function setReleaseMark(raw: DatabaseSync): void {
  if (!hasReleaseMark(raw)) raw.exec(`PRAGMA user_version=${mark}`);
}
