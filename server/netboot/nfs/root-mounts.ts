import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { ImageVersion } from "../../state/model/image.ts";
import type { Run } from "./backend.ts";
import { erofsWrapper } from "./erofs-wrapper.ts";

/** The parent of the mount points. Boot scripts contain the path, so it is the same on every head. */
export const rootMountDirectory = "/run/provision-roots";

export type RootFile = Pick<ImageVersion, "name" | "version" | "squashfs" | "verity">;

export function mountPointOf({ name, version }: RootFile): string {
  return `${rootMountDirectory}/${name}@${version}`;
}

/** Returns the mount points that are in use, including those that a killed head has left. */
export function mountedRoots(): string[] {
  // proc_pid_mountinfo(5): field 5 is the mount point.
  return readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[4] ?? "")
    .filter((mountPoint) => mountPoint.startsWith(`${rootMountDirectory}/`));
}

/**
 * Mounts a file system that contains only the version's root file. Its UUID and inode numbers depend only on the version, so every
 * machine that exports it issues the same NFS file handles.
 */
export async function mountRoot(root: RootFile, run: Run): Promise<void> {
  const { squashfs: file = "", verity } = root;
  const mountPoint = mountPointOf(root);
  const uuid = createHash("sha256").update(`${mountPoint} ${verity?.rootHash}`).digest();
  const wrapper = `${mountPoint}.${process.pid}.erofs`;
  const content = erofsWrapper({ name: path.basename(file), bytes: statSync(file).size, uuid });
  mkdirSync(mountPoint, { recursive: true, mode: 0o755 });
  const device = await outputOf(run, "losetup", "--find", "--show", "--read-only", file);
  try {
    writeFileSync(wrapper, content);
    await outputOf(run, "mount", "-t", "erofs", "-o", `ro,loop,device=${device}`, wrapper, mountPoint);
  } finally {
    // While the device is in use, this only tells the kernel to release it after the unmount.
    await run({ file: "losetup", args: ["--detach", device] });
    rmSync(wrapper, { force: true });
  }
  // Both NFS servers get the UUID from libblkid, which returns that of the device's previous file unless the device looks modified.
  const mounted = await outputOf(run, "findmnt", "--noheadings", "--output", "SOURCE", mountPoint);
  utimesSync(mounted, new Date(), new Date());
}

/**
 * Unmounts lazily, because the NFS server may not have closed the file yet. The empty directory stays: removing it would also detach
 * the mount of a head in another mount namespace, such as a lab's.
 */
export async function unmountRoot(mountPoint: string, run: Run): Promise<void> {
  await outputOf(run, "umount", "--lazy", mountPoint);
}

async function outputOf(run: Run, file: string, ...args: string[]): Promise<string> {
  const { exitCode, output } = await run({ file, args });
  if (exitCode !== 0) throw new Error(output.split("\n")[0] || `${file} exited with status ${exitCode}`);
  return output.trim();
}
