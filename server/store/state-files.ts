import { type Stats, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";

export function databaseFile(stateDirectory: string): string {
  return join(stateDirectory, "provision.db");
}

export function backupDirectory(stateDirectory: string): string {
  return join(stateDirectory, "backups");
}

export function leaseFile(stateDirectory: string): string {
  return join(stateDirectory, "leases.log");
}

/** Flushes a file, or the names in a directory, so that they survive a power cut. */
export async function syncPath(path: string): Promise<void> {
  await using handle = await open(path);
  await handle.sync();
}

/** Returns the status of a file, `missing`, or undefined if `stat` fails for another reason. Never throws. */
export function probeFile(path: string): Stats | "missing" | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false }) ?? "missing";
  } catch {
    return undefined;
  }
}
