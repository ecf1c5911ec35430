import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { readIfExists, replaceFile } from "../base/os/files.ts";

export function markerFile(stateDirectory: string): string {
  return join(stateDirectory, "provision.db.source");
}

/** Makes this head's database replace the state in etcd when the head next starts. Without this, etcd replaces the database. */
export function markAsSource(stateDirectory: string): void {
  replaceFile(markerFile(stateDirectory), randomUUID(), { mode: 0o600 });
}

/** Returns the marker's ID. It is stored with the published database, so that a marker never takes effect twice. */
export function sourceMarker(stateDirectory: string): string | undefined {
  return readIfExists(markerFile(stateDirectory));
}

export function removeSourceMarker(stateDirectory: string): void {
  rmSync(markerFile(stateDirectory), { force: true });
}
