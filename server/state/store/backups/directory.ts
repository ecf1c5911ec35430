import { readdirSync } from "node:fs";
import { errnoOf } from "../../../base/lib/errors.ts";

// A backup is named `provision-TIME[.ERA][.manual].db`. ERA increases whenever the clock has been set back, so that sorting by ERA and then
// by TIME always gives the order of creation.
const namePattern =
  /^provision-(?<day>\d{4}-\d\d-\d\d)T(?<hour>\d\d)-(?<minute>\d\d)-(?<second>\d\d)-(?<ms>\d{3})Z(?:\.(?<era>\d+))?(?<manual>\.manual)?\.db$/;

export type BackupName = { name: string; atMs: number; era: number; manual: boolean };

export function parseBackupName(name: string): BackupName | undefined {
  const { day, hour, minute, second, ms, era = "0", manual } = namePattern.exec(name)?.groups ?? {};
  const atMs = Date.parse(`${day}T${hour}:${minute}:${second}.${ms}Z`);
  return Number.isNaN(atMs) ? undefined : { name, atMs, era: Number(era), manual: manual !== undefined };
}

export function oldestFirst(one: Pick<BackupName, "atMs" | "era">, other: typeof one): number {
  return one.era - other.era || one.atMs - other.atMs;
}

/** Returns the backups in a directory whose file names match `namePattern`, oldest first. */
export function backupNames(directory: string): BackupName[] {
  return namesIn(directory)
    .flatMap((name) => parseBackupName(name) ?? [])
    .sort(oldestFirst);
}

/** Returns a name that sorts after all backups in the directory. */
export function nextBackupName(directory: string, nowMs: number, manual: boolean): string {
  const latest = backupNames(directory).at(-1);
  const era = latest === undefined ? 0 : latest.era + (nowMs > latest.atMs ? 0 : 1);
  const time = new Date(nowMs).toISOString().replaceAll(/[:.]/g, "-");
  return `provision-${time}${era === 0 ? "" : `.${era}`}${manual ? ".manual" : ""}.db`;
}

/** Returns the names in a directory, or none if it does not exist. */
export function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return [];
    throw error;
  }
}
