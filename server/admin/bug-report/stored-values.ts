import { copyFileSync, existsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { removeTreeSync, scratchDirectory } from "../../../common/remove-tree.ts";
import { orUndefined } from "../../base/lib/errors.ts";
import { freeBytes, memoryDirectory } from "../../base/os/files.ts";
import { databaseFile } from "../../state/store/state-files.ts";
import { isPublicRecord } from "./public-fields.ts";

const copyAttempts = 5;

/**
 * Calls `visit` for each value in the database outside the public records, with its table and column. It reads a copy, because a head
 * locks the database, and may hang or be of another release. This process must not have the database open, or it loses its lock.
 * @throws if a value cannot be read
 */
export function visitStoredValues(
  stateDirectory: string,
  visit: (value: unknown, path: readonly string[]) => void,
): void {
  const file = databaseFile(stateDirectory);
  const bytes = statSync(file).size + (statSync(`${file}-wal`, { throwIfNoEntry: false })?.size ?? 0);
  // Memory is preferred, because the copy has secrets and the disk may be full.
  const parent = (freeBytes(memoryDirectory) ?? 0) > 2 * bytes ? memoryDirectory : tmpdir();
  using directory = scratchDirectory(join(parent, "provision-report-"));
  using database = new DatabaseSync(copyDatabase(file, directory.path));
  const tables = database.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all();
  // SQLite now has the files open. Without their names, they disappear even if this process is killed.
  removeTreeSync(directory.path);
  if (tables.length === 0) throw new Error(`${file} is empty`);
  for (const table of tables.map(({ name }) => String(name))) {
    if (isPublicRecord(table) || table.startsWith("sqlite_")) continue;
    for (const row of database.prepare(`SELECT * FROM "${table.replaceAll('"', '""')}"`).iterate()) {
      // The rows of `settings` are as different as columns. A key may have a suffix after a slash.
      const columns = table === "settings" ? { [String(row["key"]).replace(/\/.*/, "")]: row["value"] } : row;
      for (const [column, value] of Object.entries(columns))
        if (!isPublicRecord(table, column)) visit(decoded(value), [table, column]);
    }
  }
}

/** Copies a database and its write-ahead log. They match unless a checkpoint has changed the database meanwhile. */
function copyDatabase(file: string, directory: string): string {
  for (let attempt = 1; attempt <= copyAttempts; attempt += 1) {
    const copy = join(directory, `${attempt}.db`);
    const before = statSync(file, { bigint: true }).mtimeNs;
    copyFileSync(file, copy);
    if (existsSync(`${file}-wal`)) copyFileSync(`${file}-wal`, `${copy}-wal`);
    if (statSync(file, { bigint: true }).mtimeNs === before) return copy;
  }
  throw new Error(`${file} keeps changing`);
}

function decoded(value: unknown): unknown {
  if (value instanceof Uint8Array) return { base64: Buffer.from(value).toString("base64") };
  if (typeof value !== "string" || !/^["[{]/.test(value)) return value;
  return orUndefined((): unknown => JSON.parse(value)) ?? value;
}
