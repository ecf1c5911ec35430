import { isWithin } from "./paths.ts";

export type KernelMount = {
  id: string;
  device: string;
  root: string;
  path: string;
  type: string;
  source: string;
  options: string[];
};

/** Parses proc_pid_mountinfo(5). */
export function parseMountinfo(text: string): KernelMount[] {
  return text.split("\n").flatMap((line) => {
    const fields = line.split(" ");
    const separator = fields.indexOf("-", 6);
    if (separator === -1) return [];
    const [id = "", , device = "", root = "", path = ""] = fields.map(octalUnescaped);
    const [type = "", source = "", options = ""] = fields.slice(separator + 1).map(octalUnescaped);
    return [{ id, device, root, path, type, source, options: options.split(",") }];
  });
}

/** Decodes the escapes of fstab(5) and the kernel's mount tables, such as `\040` for a space. */
export function octalUnescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}

/** Returns the mount that holds a path without symbolic links. */
export function innermost<T extends { path: string }>(
  mounts: readonly T[],
  directory: string,
): T | undefined {
  let found: T | undefined;
  for (const mount of mounts)
    if (isWithin(mount.path, directory) && mount.path.length >= (found?.path.length ?? 0)) found = mount;
  return found;
}

const localTypes =
  /^(?:ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|jfs|nilfs2|vfat|exfat|ntfs3?|fuseblk|overlay|tmpfs|ramfs|rootfs|devtmpfs|ecryptfs|fuse\.fuse-overlayfs)$/;

/** Returns true unless only this machine can write to the file system. Vendors keep adding network types, so an unknown one counts too. */
export function mayBeRemote({ type }: KernelMount): boolean {
  return !localTypes.test(type);
}
