import { DatabaseSync } from "node:sqlite";
import { immutableUri } from "./integrity.ts";

/** The files that a backup holds besides the database. With them, the backup is enough to set up another head. */
export type HeadFiles = {
  configuration?: Uint8Array;
  /** The keys are paths relative to the template directory. */
  templates: ReadonlyMap<string, Uint8Array>;
};

/** Names of the nodes whose pending requests were removed. */
export type CancelledRequests = { wipes: string[]; reboots: string[] };

/** Stores the head's configuration and templates, and the time of the backup, in a copy of the database. */
export function addHeadFiles(
  copy: DatabaseSync,
  { configuration, templates }: HeadFiles,
  atMs: number,
): void {
  copy.exec(
    "DROP TABLE IF EXISTS backup; CREATE TABLE backup (kind TEXT NOT NULL, name TEXT, value NOT NULL)",
  );
  const insert = copy.prepare("INSERT INTO backup VALUES (?, ?, ?)");
  insert.run("time", null, atMs);
  if (configuration !== undefined) insert.run("configuration", null, configuration);
  for (const [name, content] of templates) insert.run("template", name, content);
}

/** Returns the files in a backup. A backup of an earlier release has none. */
export function readHeadFiles(file: string): HeadFiles {
  using backup = new DatabaseSync(immutableUri(file), { readOnly: true });
  const rowsOf = (kind: string): { name: string; value: Uint8Array }[] =>
    hasTable(backup, "backup")
      ? (backup.prepare("SELECT name, value FROM backup WHERE kind = ?").all(kind) as never)
      : [];
  const [configuration] = rowsOf("configuration");
  return {
    ...(configuration === undefined ? {} : { configuration: configuration.value }),
    templates: new Map(rowsOf("template").map(({ name, value }) => [name, value])),
  };
}

/**
 * Removes pending disk wipes and reboots from a copy of the database. The head may have executed or cancelled them since the copy was made,
 * and repeating a wipe would destroy new data.
 */
export function cancelRequests(copy: DatabaseSync): CancelledRequests {
  const cancel = (table: string, isPending: string, statement: string): string[] => {
    if (!hasTable(copy, table)) return [];
    const query = `SELECT name FROM ${table} JOIN nodes ON id = node_id WHERE ${isPending} ORDER BY id`;
    const names = copy
      .prepare(query)
      .all()
      .map((row) => String(row["name"]));
    copy.exec(statement);
    return names;
  };
  return {
    wipes: cancel("wipe_orders", "value ->> 'nonce' IS NULL", "DELETE FROM wipe_orders"),
    reboots: cancel(
      "job_rules",
      "value ->> 'rebooting' IS NOT NULL",
      "UPDATE job_rules SET value = json_remove(value, '$.rebooting'); DELETE FROM job_rules WHERE value = '{}'",
    ),
  };
}

export function hasTable(database: DatabaseSync, name: string): boolean {
  return database.prepare("SELECT 1 FROM sqlite_schema WHERE name = ?").get(name) !== undefined;
}
