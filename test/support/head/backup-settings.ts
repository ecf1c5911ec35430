import { DatabaseSync } from "node:sqlite";

/** Returns a JSON value from the table `settings` of a backup, where the head's secrets are. */
export function backedUpSetting(file: string, key: string): unknown {
  using backup = new DatabaseSync(file, { readOnly: true });
  return JSON.parse(String(backup.prepare("select value from settings where key = ?").get(key)?.["value"]));
}
