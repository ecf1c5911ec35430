import { closeSync, openSync, readFileSync, readSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { execaSync } from "execa";
import type { FileRead, ReadTotals } from "./nfs-trace.ts";

/** LTSP sets this for its NFS mount (`set_readahead`). */
const nfsReadAheadKiB = 128;

/**
 * Returns what a machine fetches from a squashfs file on NFS when it reads these files, whose paths are relative.
 *
 * This machine's kernel does the reading. The page cache of a loop device stands for that of the NFS client, and the device counts what
 * it fetches. The function is synchronous, so that a signal's listener cannot end the process while the devices exist.
 */
export function squashfsReads(file: string, reads: readonly FileRead[], mountPoint: string): ReadTotals {
  if (reads.length === 0) throw new Error("the recorded boot has read no file of the image");
  using stack = new DisposableStack();
  const nfs = attach(stack, file, nfsReadAheadKiB);
  const before = totalsOf(nfs);
  // The recorded reads already include a client's read-ahead within each file.
  execaSync("mount", ["-t", "squashfs", "-o", "ro", attach(stack, nfs, 0), mountPoint]);
  stack.defer(() => execaSync("umount", [mountPoint]));
  for (const { path, offset, bytes } of reads) {
    const fd = openSync(join(mountPoint, path), "r");
    try {
      readSync(fd, Buffer.allocUnsafe(bytes), 0, bytes, offset);
    } finally {
      closeSync(fd);
    }
  }
  const after = totalsOf(nfs);
  return { requests: after.requests - before.requests, bytes: after.bytes - before.bytes };
}

function attach(stack: DisposableStack, file: string, readAheadKiB: number): string {
  const { stdout: device } = execaSync("losetup", ["--find", "--show", "--read-only", file]);
  stack.defer(() => execaSync("losetup", ["--detach", device]));
  // A loop device keeps this setting for its next user.
  const setting = `/sys/block/${basename(device)}/queue/read_ahead_kb`;
  stack.adopt(readFileSync(setting), (former) => writeFileSync(setting, former));
  writeFileSync(setting, String(readAheadKiB));
  return device;
}

function totalsOf(device: string): ReadTotals {
  const fields = readFileSync(`/sys/block/${basename(device)}/stat`, "utf8")
    .trim()
    .split(/\s+/);
  const [requests = 0, _merged, sectors = 0] = fields.map(Number);
  return { requests, bytes: 512 * sectors };
}
