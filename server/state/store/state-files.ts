import { type Stats, statSync } from "node:fs";
import { join } from "node:path";
import { orUndefined } from "../../base/lib/errors.ts";

export function databaseFile(stateDirectory: string): string {
  return join(stateDirectory, "provision.db");
}

export function backupDirectory(stateDirectory: string): string {
  return join(stateDirectory, "backups");
}

/** This file exists on a member of a pair. */
export function membershipFile(stateDirectory: string): string {
  return join(stateDirectory, "heads/membership.json");
}

/** While this file exists, a member's database replaces the state in etcd, instead of the reverse. */
export function markerFile(stateDirectory: string): string {
  return join(stateDirectory, "provision.db.source");
}

export function leaseFile(stateDirectory: string): string {
  return join(stateDirectory, "leases.log");
}

/** Returns the status of a file, `missing`, or undefined if `stat` fails for another reason. Never throws. */
export function probeFile(path: string): Stats | "missing" | undefined {
  return orUndefined(() => statSync(path, { throwIfNoEntry: false }) ?? "missing");
}
