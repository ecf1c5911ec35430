import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { readIfExists, replaceFile } from "../base/os/files.ts";
import { markerFile } from "../state/store/state-files.ts";

/** Makes this head's database replace the state in etcd when the head next starts. Without this, etcd replaces the database. */
export function markAsSource(stateDirectory: string): void {
  replaceFile(markerFile(stateDirectory), randomUUID(), { mode: 0o600 });
}

/** Returns the marker's ID. It is stored with the published database, so that a marker never takes effect twice. */
export function sourceMarker(stateDirectory: string): string | undefined {
  return readIfExists(markerFile(stateDirectory));
}

function originFile(stateDirectory: string): string {
  return join(stateDirectory, "provision.db.origin");
}

/** Records the marker from which this head's database descends. */
export function recordOrigin(stateDirectory: string, marker: string | undefined): void {
  if (marker !== undefined && marker !== readIfExists(originFile(stateDirectory)))
    replaceFile(originFile(stateDirectory), marker, { mode: 0o600 });
}

/** Returns true if a restore has replaced the state in etcd since this head's database was loaded. Earlier releases record no origin. */
export function wasRestoredSince(stateDirectory: string, markers: readonly string[]): boolean {
  return (readIfExists(originFile(stateDirectory)) ?? markers[0]) !== markers.at(-1);
}

export function removeSourceMarker(stateDirectory: string): void {
  rmSync(markerFile(stateDirectory), { force: true });
}
