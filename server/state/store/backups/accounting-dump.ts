// The dump of Slurm's accounting database can be larger than the head's memory allows, so a backup holds it in parts.
import { closeSync, existsSync, mkdirSync, openSync, readSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { stateArea } from "../head-areas.ts";
import { claim } from "../../../base/os/ownership.ts";
import { pacer } from "../../../base/lib/slices.ts";
import { accountingDirectory, accountingDump } from "../../model/slurm-files.ts";
import { replaceWith } from "../../../base/os/files.ts";
import { immutableUri } from "./integrity.ts";

/** The kind of the parts' rows in the table `backup`. */
export const dumpKind = "accounting";

const partBytes = 2 ** 20;

/** Stores the dump of a state directory, if it has one, in the table `backup`. */
export async function addDump(copy: DatabaseSync, stateDirectory: string): Promise<void> {
  const file = join(stateDirectory, accountingDump);
  if (!existsSync(file)) return;
  const insert = copy.prepare("INSERT INTO backup VALUES (?, ?, ?, NULL)");
  const pause = pacer();
  const part = Buffer.alloc(partBytes);
  // A newer dump replaces the file under its name, so this descriptor keeps reading one whole dump.
  const descriptor = openSync(file, "r");
  try {
    for (let bytes; (bytes = readSync(descriptor, part)) > 0;) {
      insert.run(dumpKind, accountingDump, part.subarray(0, bytes));
      await pause();
    }
  } finally {
    closeSync(descriptor);
  }
}

/** Returns the path of the dump if the backup has one and the state directory has none. It is written unless `dryRun` is set. */
export function restoreDump(backupFile: string, stateDirectory: string, dryRun: boolean): string | undefined {
  const file = join(stateDirectory, accountingDump);
  using backup = new DatabaseSync(immutableUri(backupFile), { readOnly: true });
  const hasDump =
    backup.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'backup'").get() !== undefined &&
    backup.prepare("SELECT 1 FROM backup WHERE kind = ?").get(dumpKind) !== undefined;
  if (!hasDump || existsSync(file)) return undefined;
  if (dryRun) return file;
  claim(stateArea(join(stateDirectory, accountingDirectory)));
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  replaceWith(file, (draft) => {
    const parts = backup.prepare("SELECT value FROM backup WHERE kind = ? ORDER BY rowid");
    for (const { value } of parts.iterate(dumpKind))
      writeFileSync(draft, value as Uint8Array, { flag: "a", mode: 0o600 });
  });
  return file;
}
