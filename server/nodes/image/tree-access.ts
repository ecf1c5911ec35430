// A version's tree has the image's own owners and modes, and its set-user-ID programs. The directory above it keeps the head's users out.
import { chmodSync, statSync } from "node:fs";
import path from "node:path";
import { messageOf, orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";

type Version = Pick<ImageVersion, "root">;

/** Closes the directory of a version to all users but its owner. */
export function closeVersion(directory: string): void {
  chmodSync(directory, 0o700);
}

/** Returns true if the head's users can enter a version. */
export function isOpen({ root }: Version): boolean {
  return ((statSync(path.dirname(root), { throwIfNoEntry: false })?.mode ?? 0) & 0o011) !== 0;
}

/**
 * Lets all users enter a version. They run Slurm's commands from its tree. A node's users need it for a root in that tree too, because
 * the kernel's NFS server checks their access to every directory of the export above a file (`subtree_check`).
 */
export function openVersion(image: Version): void {
  // A store that is mounted read-only must not stop a boot or the controller, which run as root.
  if (!isOpen(image)) orUndefined(() => chmodSync(path.dirname(image.root), 0o755));
}

export function closeVersions(images: readonly ImageVersion[], log: Log): void {
  for (const image of images) {
    try {
      closeVersion(path.dirname(image.root));
    } catch (error) {
      log.warn({}, `users of the head can enter ${referenceOf(image)}: ${messageOf(error)}`);
    }
  }
}
