import { readFileSync } from "node:fs";
import { lstat, realpath } from "node:fs/promises";
import { dirname } from "node:path";
import { innermost, type KernelMount, mayBeRemote, parseMountinfo } from "../../../common/mounts.ts";
import { isWithin } from "../../../common/paths.ts";
import { ancestorsOf } from "../../state/store/backups/collect.ts";

export function readMounts(): KernelMount[] {
  return parseMountinfo(readFileSync("/proc/self/mountinfo", "utf8"));
}

/** Returns true if a path is, or would be created, on storage that other machines can use. The root file system is always this head's. */
export async function isOnFileServer(path: string): Promise<boolean> {
  const mount = await mountOf(path);
  return mount !== undefined && mount.path !== "/" && mayBeRemote(mount);
}

/** Returns why a path below `root` may be an original instead of this head's copy. The mirror does not delete such a path. */
export async function whyForeign(
  root: string,
  path: string,
  { mayBeLink }: { mayBeLink: boolean },
): Promise<string | undefined> {
  const directories = ancestorsOf(path).filter(
    (each) => isWithin(root, each) && !(mayBeLink && each === root),
  );
  for (const directory of directories)
    if ((await lstat(directory)).isSymbolicLink()) return `it is behind the link ${directory}`;
  if (await isOnFileServer(dirname(path))) return "it is on a file server";
  const mount = await mountOf(dirname(path));
  return mount?.id === (await mountOf(root))?.id ? undefined : `it is in the mount ${mount?.path}`;
}

async function mountOf(path: string): Promise<KernelMount | undefined> {
  const real = await realpath(path).catch(() => undefined);
  return real === undefined && path !== "/" ? mountOf(dirname(path)) : innermost(readMounts(), real ?? path);
}
