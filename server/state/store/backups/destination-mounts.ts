// A backup in an empty mount point is on the disk that it is to protect, and the next mount hides it.
import { readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { z } from "zod";
import { innermost, octalUnescaped, parseMountinfo } from "../../../../common/mounts.ts";
import { isWithin } from "../../../../common/paths.ts";
import { orUndefined } from "../../../base/lib/errors.ts";
import { readJson, readOrEmpty, replaceFile } from "../../../base/os/files.ts";

/** This file lists the mount points of the file systems that have received a backup. */
function recordFile(stateDirectory: string): string {
  return join(stateDirectory, "backup-mounts.json");
}

function recordedMounts(stateDirectory: string): string[] {
  return z.array(z.string()).safeParse(readJson(recordFile(stateDirectory))).data ?? [];
}

/** Returns the mount points in the text of fstab(5). */
export function fstabMounts(text: string): string[] {
  return [...text.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*)/gm)].map(([, point = ""]) =>
    resolve(octalUnescaped(point)),
  );
}

/** Resolves the links in the part of a path that exists. */
function realPlace(path: string): string {
  const parent = dirname(path);
  if (parent === path) return path;
  return orUndefined(() => realpathSync(path)) ?? join(realPlace(parent), relative(parent, path));
}

/** Returns the mount point of the file system that a directory is on. */
function mountOf(directory: string): string {
  // The dot makes autofs mount the directory.
  orUndefined(() => statSync(`${directory}/.`));
  const mounts = parseMountinfo(readFileSync("/proc/self/mountinfo", "utf8"));
  return (
    innermost(
      mounts.filter(({ type }) => type !== "autofs"),
      directory,
    )?.path ?? "/"
  );
}

/** Returns the mount point above a backup's directory that has no file system now, although an earlier backup or fstab had one there. */
export function missingMount(stateDirectory: string, directory: string): string | undefined {
  const real = realPlace(resolve(directory));
  const mount = mountOf(real);
  const expected = [...recordedMounts(stateDirectory), ...fstabMounts(readOrEmpty("/etc/fstab"))];
  return expected.find(
    (point) => isWithin(point, real) && !isWithin(point, mount) && !holdsState(point, stateDirectory),
  );
}

/** The head refuses to start without its state, so such a mount is either there or has been given up. */
function holdsState(point: string, stateDirectory: string): boolean {
  return isWithin(point, realPlace(resolve(stateDirectory)));
}

/** Records the file system that has received a backup, in place of any that was missing. A full state disk must not fail the backup. */
export function recordMount(stateDirectory: string, directory: string): void {
  orUndefined(() => {
    const real = realPlace(resolve(directory));
    const mount = mountOf(real);
    // A service's sandbox binds directories of the same file system, which other processes do not see as mounts.
    const isApart =
      statSync(mount).dev !== statSync(dirname(mount)).dev && !holdsState(mount, stateDirectory);
    const before = recordedMounts(stateDirectory);
    const kept = before.filter((point) => !isWithin(point, real) || isWithin(point, mount));
    const after = [...new Set([...kept, ...(isApart ? [mount] : [])])];
    if (after.join() !== before.join()) replaceFile(recordFile(stateDirectory), JSON.stringify(after));
  });
}
