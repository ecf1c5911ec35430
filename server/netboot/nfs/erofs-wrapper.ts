// The layout is from fs/erofs/erofs_fs.h of Linux. Reading it needs Linux 5.16, and exporting it 5.19.

const blockBytes = 4096;
const blockBits = 12;
/** An inode's number is its offset in units of this size. */
const slotBytes = 32;
const deviceSlotBytes = 128;
const entryBytes = 12;

const offsets = { superblock: 1024, device: 1152, file: 1280, directory: 1376 };
const features = { chunkedFile: 0x4, deviceTable: 0x8 };
const layouts = { inline: 2, chunks: 4 };
const entryTypes = { file: 1, directory: 2 };

/** One chunk of 1 TiB covers any root file. */
const chunkBits = 40;
/** Set in a chunk format if each chunk names its device. */
const chunksNameDevices = 0x20;

export type WrappedFile = { name: string; bytes: number; uuid: Uint8Array };

/**
 * Returns a one-block EROFS image that contains one file. The file's content is not in the image: it is the whole of a second device,
 * which is given when mounting (`-o device=`). mkfs.erofs cannot refer to existing data, and would copy it.
 */
export function erofsWrapper({ name, bytes, uuid }: WrappedFile): Buffer {
  const image = Buffer.alloc(blockBytes);
  writeSuperblock(image.subarray(offsets.superblock), uuid);
  // The number of blocks of the second device follows a tag of 64 bytes.
  image.writeUInt32LE(Math.ceil(bytes / blockBytes), offsets.device + 64);
  writeFileInode(image.subarray(offsets.file), bytes);
  writeDirectory(image.subarray(offsets.directory), name);
  return image;
}

function writeSuperblock(block: Buffer, uuid: Uint8Array): void {
  block.writeUInt32LE(0xe0f5_e1e2, 0); // magic
  block.writeUInt8(blockBits, 12);
  block.writeUInt16LE(offsets.directory / slotBytes, 14); // root_nid
  block.writeBigUInt64LE(2n, 16); // inos
  block.writeUInt32LE(1, 36); // blocks
  block.set(uuid.subarray(0, 16), 48);
  block.writeUInt32LE(features.chunkedFile | features.deviceTable, 80);
  block.writeUInt16LE(1, 86); // extra_devices
  block.writeUInt16LE(offsets.device / deviceSlotBytes, 88); // devt_slotoff
}

/** Writes an extended inode, which allows more than 4 GiB, and the index of its only chunk. */
function writeFileInode(inode: Buffer, bytes: number): void {
  inode.writeUInt16LE((layouts.chunks << 1) | 1, 0); // i_format
  inode.writeUInt16LE(0o10_0444, 4); // i_mode
  inode.writeBigUInt64LE(BigInt(bytes), 8); // i_size
  inode.writeUInt16LE(chunksNameDevices | (chunkBits - blockBits), 16);
  inode.writeUInt32LE(1, 44); // i_nlink
  // The chunk starts at block 0 of device 1.
  inode.writeUInt16LE(1, 64 + 2);
}

/** Writes a compact inode, followed by the directory's entries and their names in sorted order. */
function writeDirectory(inode: Buffer, fileName: string): void {
  const entries = [
    { name: ".", offset: offsets.directory, type: entryTypes.directory },
    { name: "..", offset: offsets.directory, type: entryTypes.directory },
    { name: fileName, offset: offsets.file, type: entryTypes.file },
  ];
  const content = inode.subarray(slotBytes);
  let end = entries.length * entryBytes;
  for (const [index, { name, offset, type }] of entries.entries()) {
    const entry = content.subarray(index * entryBytes);
    entry.writeBigUInt64LE(BigInt(offset / slotBytes), 0);
    entry.writeUInt16LE(end, 8);
    entry.writeUInt8(type, 10);
    end += content.write(name, end);
  }
  inode.writeUInt16LE(layouts.inline << 1, 0); // i_format
  inode.writeUInt16LE(0o4_0555, 4); // i_mode
  inode.writeUInt16LE(2, 6); // i_nlink
  inode.writeUInt32LE(end, 8); // i_size
}
