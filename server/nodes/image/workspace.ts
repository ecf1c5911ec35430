import { mkdirSync } from "node:fs";
import path from "node:path";
import { mountPoints, withRealParent } from "../../base/os/mounts.ts";
import { refuseForeignFiles, writeRecord } from "../../base/os/ownership.ts";
import { foreignFilesForImage, workspacesIn } from "./store-areas.ts";
import { removeTree } from "../../../common/remove-tree.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { execa } from "../../base/os/execa.ts";
import { freeBytes, readOrEmpty } from "../../base/os/files.ts";
import { parseProcessStat, requireProgram } from "../../base/os/processes.ts";
import { checkOffer } from "./offer.ts";

/**
 * Where a version is built: `<store>/.building-<process>-<its start time>`, on the store's own file system, so that a
 * rename makes it a version. The name tells whether its builder still lives.
 */
const prefix = ".building-";

/** What a build of the usual size needs at its height: packages, tree and squashfs. */
const buildBytes = 1.75 * 1024 ** 3;

/**
 * Makes the directory for a version of the image `name`. First what dead builders have left is removed, which may be what the disk is
 * full of. One build at a time in a store, except that the build in the workspace `partOf` may wait for this one.
 */
export async function openWorkspace(
  store: string,
  name: string,
  partOf?: string,
  neededBytes = buildBytes,
): Promise<string> {
  await checkOffer(store);
  makeStore(store, name);
  refuseForeignFiles(foreignFilesForImage(path.join(store, name)));
  for (const entry of workspacesIn(store)) {
    if (partOf !== undefined && entry === path.basename(partOf)) continue;
    const builder = livingBuilder(entry);
    if (builder !== undefined) {
      throw new AppError("conflict", `another build is running in ${store} (process ${builder})`, {
        hint: "wait for that build to finish, or stop it",
      });
    }
    await removeWorkspace(path.join(store, entry));
  }
  checkRoom(store, neededBytes);
  const own = `${prefix}${process.pid}-${startTicksOf(process.pid) ?? 0}`;
  const directory = path.join(store, partOf === undefined ? own : `${own}-part`);
  mkdirSync(directory, { mode: 0o755 });
  writeRecord(directory, []);
  return directory;
}

/** Returns true if the store has the workspace of a running or a killed build. */
export function hasWorkspace(store: string): boolean {
  return workspacesIn(store).length > 0;
}

/** Returns true while a build runs in the store. */
export function hasRunningBuild(store: string): boolean {
  return workspacesIn(store).some((name) => livingBuilder(name) !== undefined);
}

/** Checks for the programs that write the root file, because a build would otherwise miss them only at its end. */
export function requireRootFilePrograms({ PATH = "/usr/bin:/bin" }: NodeJS.ProcessEnv): void {
  requireProgram("mksquashfs", "squashfs-tools", PATH);
  requireProgram("veritysetup", "cryptsetup-bin", PATH);
}

/** Copies the root file system of a version to `root`, which must not exist. */
export async function copyRoot(image: ImageVersion, root: string, signal: AbortSignal): Promise<void> {
  const copied = await execa("cp", ["-a", "--reflink=auto", image.root, root], {
    reject: false,
    stdin: "ignore",
    cancelSignal: signal,
  });
  signal.throwIfAborted();
  if (copied.failed) throw new AppError("environment", `cannot copy the image: ${copied.stderr}`);
}

/** Removes it with everything in it. Never reaches into what is mounted below: that may be this machine's own /dev. */
export async function removeWorkspace(directory: string): Promise<void> {
  // The last one mounted comes off first.
  for (const mount of mountsBelow(directory).toReversed()) {
    await execa("umount", [mount], { reject: false });
  }
  const left = mountsBelow(directory);
  if (left.length > 0) {
    throw new AppError("environment", `cannot remove ${directory}: failed to unmount ${left.join(", ")}`, {
      hint: `stop the processes that use it ("fuser -vm ${left[0]}"), and unmount it; the next build removes the directory`,
    });
  }
  await removeTree(directory);
}

/** Anybody may look into the store, the NFS server must; only its owner may write. */
function makeStore(store: string, name: string): void {
  try {
    mkdirSync(path.join(store, name), { recursive: true, mode: 0o755 });
  } catch (error) {
    throw new AppError("environment", `cannot create ${path.join(store, name)}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

export function checkRoom(store: string, neededBytes: number): void {
  const free = freeBytes(path.resolve(store)) ?? Infinity;
  if (free < neededBytes) {
    const gigabytes = (bytes: number): string => (bytes / 1024 ** 3).toFixed(1);
    throw new AppError(
      "environment",
      `${store} has ${gigabytes(free)} GB free, but ${neededBytes === buildBytes ? "a build" : "the version"} needs ${gigabytes(neededBytes)} GB`,
      {
        hint: "remove old versions (provision collect-images), or set another imageStore in the configuration",
      },
    );
  }
}

function livingBuilder(name: string): number | undefined {
  const [pid, ticks] = name.slice(prefix.length).split("-").map(Number);
  if (pid === undefined || !Number.isInteger(pid)) return undefined;
  const started = startTicksOf(pid);
  // A name without the start time is from a builder that did not write it: its process number must do.
  return started !== undefined && (ticks === undefined || ticks === started) ? pid : undefined;
}

/** Unlike `identify`, this includes a process that has exited but has not been waited for. */
function startTicksOf(pid: number): number | undefined {
  return parseProcessStat(readOrEmpty(`/proc/${pid}/stat`))?.startTicks;
}

function mountsBelow(directory: string): string[] {
  const real = withRealParent(directory);
  return mountPoints().filter((mount) => mount.startsWith(`${real}/`));
}
