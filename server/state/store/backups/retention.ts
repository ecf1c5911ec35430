import { rm } from "node:fs/promises";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { orUndefined } from "../../../base/lib/errors.ts";
import { provisionVersion } from "../../../paths.ts";
import { appliedMigrations } from "../migrations/migrate.ts";
import { type BackupOrigin, readOrigin } from "./contents.ts";
import { backupNames } from "./directory.ts";
import { immutableUri } from "./integrity.ts";

/** Number of backups to retain. Nightly, unscheduled and manual backups are counted separately. */
const backupsKept = 14;

/** A second upgrade after a downgrade must not displace the backup of the first. */
const upgradesKept = 5;

type Identity = BackupOrigin & { name: string; schema: number; headKey: unknown; hasNodes: boolean };

/**
 * Deletes the oldest backups of the same kind (manual or automatic) as `latest`. Backups of an empty or different cluster never displace a
 * backup that contains nodes, because it may be the only good copy. Unreadable files are not deleted.
 */
export async function rotate(directory: string, latest: string, manual: boolean): Promise<void> {
  const candidates = backupNames(directory).filter((backup) => backup.manual === manual);
  const own = candidates.length > backupsKept ? identityOf(directory, latest) : undefined;
  if (own === undefined) return;
  const replaceable = candidates
    .flatMap(({ name }) => identityOf(directory, name) ?? [])
    .filter((other) => !other.hasNodes || (own.hasNodes && own.headKey === other.headKey));
  // A downgrade needs the backup from before the upgrade, and the earlier release's last one has its configuration.
  const lasting = new Set(
    [...Map.groupBy(replaceable, generationOf).values()].flatMap((generation) =>
      generation.slice(generation[0]?.isBeforeUpgrade === true ? -upgradesKept : -1),
    ),
  );
  for (const backup of expired(replaceable)) {
    const isKept = !manual && backup.hasNodes && lasting.has(backup);
    if (!isKept) await rm(join(directory, backup.name));
  }
}

/** Returns the backups beyond the limits. An unscheduled one also expires when it is older than all kept nights, so that none stays for years. */
function expired(backups: readonly Identity[]): Set<Identity> {
  const { regular = [], unscheduled = [] } = Object.groupBy(backups, ({ isUnscheduled }) =>
    isUnscheduled ? "unscheduled" : "regular",
  );
  const oldestKept = regular.at(-backupsKept);
  const older = oldestKept === undefined ? [] : backups.slice(0, backups.indexOf(oldestKept));
  return new Set([...older, ...unscheduled.slice(0, -backupsKept)]);
}

/**
 * Keeps only the first and the last of consecutive backups before one upgrade. systemd restarts a head whose migration fails without limit,
 * so these backups would fill the disk.
 */
export async function removeRepeatedAttempt(directory: string): Promise<void> {
  const [first, repeated, last] = backupNames(directory)
    .slice(-3)
    .map(({ name }) => identityOf(directory, name));
  if (first === undefined || repeated === undefined || last?.isBeforeUpgrade !== true) return;
  const isAttempt = (other: Identity): boolean =>
    generationOf(other) === generationOf(last) && other.headKey === last.headKey;
  if (isAttempt(first) && isAttempt(repeated)) await rm(join(directory, repeated.name));
}

/** Returns true if the newest readable backup is from another release, which means that this one has just been installed. */
export function followsOtherRelease(directory: string): boolean {
  for (const { name } of (orUndefined(() => backupNames(directory)) ?? []).toReversed()) {
    const identity = identityOf(directory, name);
    if (identity !== undefined) return identity.release !== provisionVersion;
  }
  return false;
}

/** The schema distinguishes the releases that did not record their version. */
function generationOf({ schema, release, isBeforeUpgrade, hasNodes }: Identity): string {
  return JSON.stringify([schema, release, isBeforeUpgrade, hasNodes]);
}

function identityOf(directory: string, name: string): Identity | undefined {
  return orUndefined(() => {
    using backup = new DatabaseSync(immutableUri(join(directory, name)), { readOnly: true });
    return {
      ...readOrigin(backup),
      name,
      schema: appliedMigrations(backup).length,
      headKey: backup.prepare("SELECT value FROM settings WHERE key = 'head-key'").get()?.["value"],
      hasNodes: backup.prepare("SELECT 1 FROM nodes").get() !== undefined,
    };
  });
}
