import { type FileHandle, open } from "node:fs/promises";
import { crc32 } from "node:zlib";

// A backup carries a CRC-32, because SQLite's own checks do not detect changed values. The CRC is stored in header fields that SQLite
// leaves to applications (https://www.sqlite.org/fileformat2.html#the_database_header), so that the backup remains a plain database.
const changeCounterOffset = 24;
const userVersionOffset = 60;
const applicationIdOffset = 68;
const headerBytes = 100;

/** "PRVB": marks a file that has a checksum. It is XORed with SQLite's change counter, so that editing the backup removes the mark. */
const magic = 0x50_52_56_42;

export async function addChecksum(file: string): Promise<void> {
  await using handle = await open(file, "r+");
  const header = await readHeader(handle);
  header.writeUInt32BE(await checksumOf(handle), userVersionOffset);
  header.writeInt32BE(markerOf(header), applicationIdOffset);
  await handle.write(header, 0, headerBytes, 0);
  await handle.sync();
}

/** Returns false if the file has a checksum and does not match it. Backups of earlier releases have none. */
export async function matchesChecksum(file: string): Promise<boolean> {
  await using handle = await open(file);
  const header = await readHeader(handle);
  if (!isBackupHeader(header)) return true;
  return header.readUInt32BE(userVersionOffset) === (await checksumOf(handle));
}

/** Returns true if the first 100 bytes of a file are those of a backup with a checksum. */
export function isBackupHeader(header: Buffer): boolean {
  // A backup is never in WAL mode (write version 2), in which SQLite does not update the change counter.
  return header[18] === 1 && header.readInt32BE(applicationIdOffset) === markerOf(header);
}

function markerOf(header: Buffer): number {
  return magic ^ header.readInt32BE(changeCounterOffset);
}

async function readHeader(handle: FileHandle): Promise<Buffer> {
  return (await handle.read(Buffer.alloc(headerBytes), 0, headerBytes, 0)).buffer;
}

async function checksumOf(handle: FileHandle): Promise<number> {
  const buffer = Buffer.alloc(1 << 20);
  let sum = 0;
  for (let position = headerBytes; ;) {
    const { bytesRead } = await handle.read(buffer, 0, buffer.length, position);
    if (bytesRead === 0) return sum;
    sum = crc32(buffer.subarray(0, bytesRead), sum);
    position += bytesRead;
  }
}
