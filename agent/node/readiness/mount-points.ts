import { closeSync, constants, fstatSync, futimesSync, mkdirSync, openSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { StorageConfig } from "../../../common/contract.ts";
import { messageOf, orUndefined } from "../../../common/errors.ts";
import { requiredMountOption } from "../../../common/mount-options.ts";
import { isWithin } from "../../../common/paths.ts";
import { listOrEmpty, readJson, readText } from "../../lib/files.ts";
import { mountEntries } from "../probes/mounts.ts";
import { storageConfigFile } from "../storage/watch.ts";

/** The system needs these to start its services and to log why a mount fails. */
const keptWritable = new Set(["/tmp", "/var/tmp", "/var/log", "/var/log/journal"]);

// These are from <linux/fs.h>, and are the same on amd64 and arm64.
const FS_IOC_SETFLAGS = 0x4008_6602n;
const FS_IMMUTABLE_FL = 0x10;

/**
 * Makes the empty mount points of the required file systems immutable, so that a service cannot write into RAM what belongs on a disk or
 * a server. A mount hides the flag. A read-only mount on top would not do, because systemd would take it for the real one.
 * It must run before the file systems are mounted.
 */
export function protectMountPoints(root: string, say: (line: string) => void): void {
  const { all, required } = mountPoints(root);
  const empty = required.filter(
    (target) => !keptWritable.has(target) && listOrEmpty(join(root, target)).length === 0,
  );
  // A disk is mounted even if the one above it has failed, so the inner mount points must exist beforehand.
  const inside = (target: string): boolean => empty.some((outer) => isWithin(outer, target));
  const directories = new Set<string>();
  for (const target of all) for (let path = target; inside(path); path = dirname(path)) directories.add(path);

  for (const action of [create, makeImmutable]) {
    for (const directory of directories) {
      try {
        action(root, directory);
      } catch (error) {
        say(`${directory} stays writable while it is not mounted: ${messageOf(error)}`);
        directories.delete(directory);
      }
    }
  }
}

function mountPoints(root: string): { all: string[]; required: string[] } {
  const entries = mountEntries(readText(join(root, "/etc/fstab")) ?? "");
  const storage = readJson(join(root, storageConfigFile)) as StorageConfig | undefined;
  const local = Object.keys(storage?.filesystems ?? {}).filter((name) => name.startsWith("/"));
  const required = entries.filter(
    ({ target, options }) => target === "/shared" || options.includes(requiredMountOption),
  );
  return {
    all: [...entries.map(({ target }) => target), ...local],
    required: [...required.map(({ target }) => target), ...local],
  };
}

function create(root: string, directory: string): void {
  mkdirSync(join(root, directory), { recursive: true });
}

function makeImmutable(root: string, directory: string): void {
  const { functions: libc } = process.getBuiltinModule("node:ffi").dlopen("libc.so.6", {
    ioctl: { arguments: ["i32", "u64", "buffer"], return: "i32" },
  });
  const descriptor = openSync(join(root, directory), constants.O_DIRECTORY);
  try {
    const { dev, atime, mtime } = fstatSync(descriptor);
    // On a mounted disk, the flag would refuse the real writes, and outlast the boot.
    if (dev !== statSync(root).dev) return;
    // This copies the directory from the image, which has no flags, to the layer in RAM. It fails if the flag is set already.
    orUndefined(() => futimesSync(descriptor, atime, mtime));
    if (libc.ioctl(descriptor, FS_IOC_SETFLAGS, Buffer.from(Int32Array.of(FS_IMMUTABLE_FL).buffer)) !== 0)
      throw new Error("the kernel cannot make it immutable, which needs Linux 6.0 or later");
  } finally {
    closeSync(descriptor);
  }
}
