import { open } from "node:fs/promises";
import { crc32 } from "node:zlib";
import type { Lease } from "../../model/node.ts";

/** The first line of the file. */
export const leaseFileHeader = "provision leases 1\n";

const bytesAtOnce = 1 << 20;
const newline = 0x0a;

/** A lease's line: the CRC-32 of its JSON in eight hexadecimal digits, and the JSON. */
export function lineOf(lease: Lease): string {
  const text = JSON.stringify(lease);
  return `${sumOf(text)} ${text}\n`;
}

/** Undefined for a line that was not written whole, or has changed since. */
function leaseOf(line: string): Lease | undefined {
  const text = line.slice(9);
  return line.startsWith(`${sumOf(text)} `) ? (JSON.parse(text) as Lease) : undefined;
}

function sumOf(text: string): string {
  return crc32(text).toString(16).padStart(8, "0");
}

/**
 * The last lease of each address in the file, none where there is no file. `damaged`: lines that cannot be read although
 * others follow; the last one may lack its end, when the head was killed while it wrote it.
 * @throws Error for a file of another kind, or what the disk says
 */
export async function readLeases(file: string): Promise<{ leases: Lease[]; damaged: number }> {
  const leases = new Map<string, Lease>();
  let [damaged, unread] = [0, 0];
  for await (const lines of linesOf(file)) {
    for (const line of lines) {
      const lease = leaseOf(line);
      if (lease === undefined) {
        unread += 1;
        continue;
      }
      damaged += unread;
      unread = 0;
      leases.set(lease.ip, lease);
    }
  }
  return { leases: [...leases.values()], damaged };
}

/**
 * The lines behind the header, many at a time. Behind the last is room, zeros; a disk that lost a block may have some before
 * it, and they are part of a damaged line then.
 */
async function* linesOf(file: string): AsyncGenerator<string[]> {
  const handle = await open(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return undefined;
    throw error;
  });
  if (handle === undefined) return;
  try {
    const bytes = Buffer.alloc(bytesAtOnce);
    const header = await handle.read(bytes, 0, leaseFileHeader.length, 0);
    if (bytes.toString("latin1", 0, header.bytesRead) !== leaseFileHeader) {
      throw new Error("not a lease file in a format that this version supports");
    }
    for (let [position, kept] = [header.bytesRead, 0]; ;) {
      const { bytesRead } = await handle.read(bytes, kept, bytes.length - kept, position);
      position += bytesRead;
      const filled = bytes.subarray(0, kept + bytesRead);
      const end = filled.lastIndexOf(newline);
      if (end > 0) yield filled.toString("utf8", 0, end).split("\n");
      if (bytesRead === 0) return;
      kept = filled.copy(bytes, 0, Math.max(end + 1, filled.lastIndexOf(0)));
    }
  } finally {
    await handle.close();
  }
}
