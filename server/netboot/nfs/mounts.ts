import { readFileSync } from "node:fs";

/**
 * Returns true if a whole file system is mounted at `directory`, so that no file handle can lead outside it. Bind mounts
 * of a subdirectory and Btrfs subvolumes do not count.
 */
export function isOwnFileSystem(
  directory: string,
  mountinfo: string = readFileSync("/proc/self/mountinfo", "utf8"),
): boolean {
  // proc_pid_mountinfo(5): field 4 is the root of the mount within its file system, field 5 the mount point.
  const mount = mountinfo
    .split("\n")
    .map((line) => line.split(" "))
    .findLast((fields) => fields[4] === directory);
  return mount?.[3] === "/";
}
