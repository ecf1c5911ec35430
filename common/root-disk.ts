/**
 * Copies of the root file on a node's disk (`root=disk`). Part of the contract (contract.ts).
 *
 * The agent downloads the copies, and the initrd (images/common/dracut/96provision/disk-root.sh) boots from them. Both use these names
 * in `rootCopyDirectory`, where HASH is the root file's dm-verity root hash:
 *
 *     HASH.root      a complete copy
 *     HASH.part      a download in progress
 *     HASH.clean     exists unless a boot has used the copy and has not shut down cleanly
 *     HASH.damaged   the copy that this boot runs from, after dm-verity has found damage in it
 */

/** The directory of the copies, at the top of their file system. */
export const rootCopyDirectory = ".provision-root";

/** The initrd mounts the file system here. systemd does not try to unmount anything below /run/initramfs. */
export const rootDiskMount = "/run/initramfs/provision-disk";

/** The file that holds a node's `RootDiskConfig`, as JSON. Live updates keep it current. */
export const rootDiskConfigFile = "/etc/provision/root-disk.json";

/** A root file and the URLs that serve it, in the order in which to try them. Its hash tree starts at `dataBytes`. */
export type RootDownload = { rootHash: string; dataBytes: number; bytes: number; urls: readonly string[] };

/** Names the image version that the node would boot next. `file` is absent if that version cannot boot from a disk. */
export type RootDiskConfig = { mountPoint: string; image: string; file?: RootDownload };

export type RootDiskReport = {
  /** The source of this boot's root file. Absent if the node was booted with another `root` setting. */
  source?: "disk" | "nfs" | "unknown";
  /** Why this boot does not use the disk, and any damage that was found during it. */
  notes: readonly string[];
  next: RootCopyReport;
};

/** The state of the copy that the next boot needs. A `waiting` node is in the head's queue. */
export type RootCopyReport = {
  image: string;
  state: "stored" | "waiting" | "fetching" | "failed" | "unknown";
  percent?: number;
  error?: string;
};
