// A root file and an initrd hold copies of files that only root may read, such as /etc/shadow. Their own modes must keep users out.
import { chmodSync, lstatSync } from "node:fs";
import path from "node:path";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { foreignFilesIn } from "../../base/os/ownership.ts";
import { versionFiles } from "./manifest.ts";
import { imageArea } from "./store-areas.ts";
import { createImageCatalog } from "./versions.ts";

/** Closes a regular file to all users but its owner. */
export function closeFile(file: string): void {
  const status = lstatSync(file, { throwIfNoEntry: false });
  if (status?.isFile() === true && (status.mode & 0o077) !== 0) chmodSync(file, 0o600);
}

/** Closes the archives in the directory of one version to all users but their owner. */
export function closeArchives(directory: string): void {
  for (const name of [versionFiles.squashfs, versionFiles.initrd]) closeFile(path.join(directory, name));
}

/** Closes the archives of all versions and their images' build logs, which an earlier release or a copy by hand may have left open. */
export function closeStoredArchives(store: string, log: Log): void {
  const catalog = createImageCatalog(store);
  for (const { name, version } of [...catalog.list(), ...catalog.unreadable()]) {
    try {
      const [directory, buildLog] = [path.join(store, name, version), path.join(store, name, "build.log")];
      // The store can also hold a site's files with such names.
      const foreign = foreignFilesIn(imageArea(path.join(store, name)));
      if (!foreign.includes(directory)) closeArchives(directory);
      if (!foreign.includes(buildLog)) closeFile(buildLog);
    } catch (error) {
      // A store that is mounted read-only must not keep the head from starting.
      log.warn({}, `users of the head can read all files of ${name}@${version}: ${messageOf(error)}`);
    }
  }
}
