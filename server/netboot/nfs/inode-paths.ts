// Finds the path of an open file from its inode number, without a search. Needs CAP_DAC_READ_SEARCH, and on XFS CAP_SYS_ADMIN.
import { closeSync, openSync, readlinkSync } from "node:fs";
import { orUndefined } from "../../base/lib/errors.ts";
import { sharedLibc } from "../../base/net/libc.ts";

/** The kernel opens a file by a handle, whose format depends on the file system (include/linux/exportfs.h). */
type Handle = { type: number; bytes: Buffer };

/** `directory` is an open directory of the file system. */
type HandleFormat = (inode: bigint, directory: number) => Handle | undefined;

const openPath = 0o10_000_000; // O_PATH, which breaks no delegation
const emptyPath = 0x1000; // AT_EMPTY_PATH
const maxHandleBytes = 128;
const headerBytes = 8;

/** ext4 takes the generation 0 for any (fs/ext4/super.c, ext4_nfs_get_inode). */
const ext4Handle: HandleFormat = (inode) => {
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32LE(Number(inode));
  return { type: 1, bytes };
};

/** Btrfs does the same (fs/btrfs/export.c, btrfs_get_dentry). The directory's own handle supplies the subvolume. */
const btrfsHandle: HandleFormat = (inode, directory) => {
  const handle = handleOf(directory);
  handle?.bytes.writeBigUInt64LE(inode, 0);
  handle?.bytes.writeUInt32LE(0, 16);
  return handle;
};

/** XFS needs the generation, which XFS_IOC_BULKSTAT returns (ioctl_xfs_bulkstat(2)). */
const xfsHandle: HandleFormat = (inode, directory) => {
  const bulkstat = { request: 0x8040_587fn, countAt: 12, resultAt: 64, resultBytes: 192, generationAt: 64 };
  const query = Buffer.alloc(bulkstat.resultAt + bulkstat.resultBytes);
  query.writeBigUInt64LE(inode, 0);
  query.writeUInt32LE(1, bulkstat.countAt);
  if (sharedLibc().ioctl(directory, bulkstat.request, query) !== 0) return undefined;
  const bytes = Buffer.alloc(12);
  bytes.writeBigUInt64LE(inode, 0);
  bytes.writeUInt32LE(query.readUInt32LE(bulkstat.resultAt + bulkstat.generationAt), 8);
  return { type: 0x81, bytes };
};

const formats: ReadonlyMap<string, HandleFormat> = new Map([
  ["ext2", ext4Handle],
  ["ext3", ext4Handle],
  ["ext4", ext4Handle],
  ["btrfs", btrfsHandle],
  ["xfs", xfsHandle],
]);

export function findsPathsOn(fileSystemType: string): boolean {
  return formats.has(fileSystemType);
}

export type InodePaths = Disposable & {
  /** Returns the present path of a file that a process or the kernel has open. Each character stands for one byte. */
  pathOf: (inode: bigint) => string | undefined;
};

/** Opens the file system that holds `directory`. */
export function openInodePaths(directory: string, fileSystemType: string): InodePaths {
  const descriptor = openSync(directory, "r");
  return {
    pathOf: (inode) => {
      const handle = orUndefined(() => formats.get(fileSystemType)?.(inode, descriptor));
      return handle && pathOfHandle(descriptor, handle);
    },
    [Symbol.dispose]: () => closeSync(descriptor),
  };
}

function pathOfHandle(directory: number, { type, bytes }: Handle): string | undefined {
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(bytes.length, 0);
  header.writeInt32LE(type, 4);
  const file = sharedLibc().open_by_handle_at(directory, Buffer.concat([header, bytes]), openPath);
  if (file < 0) return undefined;
  try {
    return orUndefined(() => readlinkSync(`/proc/self/fd/${file}`, "latin1"));
  } finally {
    closeSync(file);
  }
}

function handleOf(descriptor: number): Handle | undefined {
  const result = Buffer.alloc(headerBytes + maxHandleBytes);
  result.writeUInt32LE(maxHandleBytes, 0);
  const [noName, mountId] = [Buffer.alloc(1), Buffer.alloc(4)];
  if (sharedLibc().name_to_handle_at(descriptor, noName, result, mountId, emptyPath) !== 0) return undefined;
  const bytes = result.subarray(headerBytes, headerBytes + result.readUInt32LE(0));
  return { type: result.readInt32LE(4), bytes };
}
