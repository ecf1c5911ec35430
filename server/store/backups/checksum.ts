import { type FileHandle, open } from "node:fs/promises";
import { crc32 } from "node:zlib";

// SQLite verifies the structure of a database but not the values in it, so a backup carries a CRC-32. It is stored in the
// two header fields that SQLite leaves to applications, which keeps the backup a plain database
// (https://www.sqlite.org/fileformat2.html#the_database_header).
const changeCounterOffset = 24;
const userVersionOffset = 60;
const applicationIdOffset = 68;
const headerBytes = 100;

/** The text "PRVB". It is XORed with the change counter, so a backup edited with SQLite has no checksum instead of a wrong one. */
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
  // A backup is never in WAL mode (write version 2), in which SQLite does not update the change counter.
  if (header[18] !== 1 || header.readInt32BE(applicationIdOffset) !== markerOf(header)) return true;
  return header.readUInt32BE(userVersionOffset) === (await checksumOf(handle));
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
