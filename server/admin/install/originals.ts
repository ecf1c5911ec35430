import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { removeDraft, removeIfEmpty } from "./files.ts";
import { recordsDirectory } from "./manifest.ts";
import { isBelow, type SystemRoot } from "./system-root.ts";

const suffix = ".pre_provision";

/** Holds originals that cannot stay beside their file, under their full paths. */
const originalsDirectory = `${recordsDirectory}/originals`;

/** Directories of which a program may read every file, whatever its name. */
const readWhole = /\.d$|\/(?:site-functions|vendor-completions|[a-z]+-enabled)$/;

/** Exceptions: their readers require an extension, or skip names that contain a dot. */
const readSelectively =
  /\/(?:sysctl|exports|modprobe|modules-load|tmpfiles|sysusers|rules|profile|cron|sudoers|sshd?_config|sources|chrony\/conf|[^/]+\.(?:service|socket|timer|conf))\.d$/;

/** Returns an unused path for the original of `path`: beside it, unless a program would read it there. */
export function originalPath(root: SystemRoot, path: string): string {
  const directory = dirname(path);
  const isRead = readWhole.test(directory) && !readSelectively.test(directory);
  const first = isRead ? storedOriginalPath(path) : `${path}${suffix}`;
  let candidate = first;
  for (let number = 1; root.exists(candidate); number++) candidate = `${first}.${number}`;
  return candidate;
}

/** Returns the path for the original of `path` in the records directory. */
export function storedOriginalPath(path: string): string {
  return `${originalsDirectory}${path}${suffix}`;
}

/** Creates the directory for an original, and returns the original's location on this machine. */
export function prepareOriginal(root: SystemRoot, original: string): string {
  mkdirSync(root.follow(dirname(original)), { recursive: true });
  return root.locate(original);
}

/** Removes what `prepareOriginal` and an interrupted copy have left, once the original is gone. */
export function cleanUpOriginal(root: SystemRoot, original: string): void {
  removeDraft(root.locate(original));
  for (let path = dirname(original); isBelow(path, recordsDirectory); path = dirname(path))
    removeIfEmpty(root.locate(path));
}
