// An image file is a version's directory as a tar archive, compressed with zstd. Its header is a skippable frame (RFC 8878, section 3.1.2),
// so zstd and tar can read the file too. Numbers are little-endian.
//
//   offset  bytes
//        0      4  the frame's magic number
//        4      4  the size of the rest of the frame
//        8     16  "provision-image\n"
//       24      8  the size of the whole file
//       32     32  the SHA-256 of everything after it
//       64         JSON: { formatVersion, manifest }
import { createHash } from "node:crypto";
import { closeSync, openSync, readSync, statSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { z } from "zod";
import { parseJson } from "../../../../common/parse-json.ts";
import { AppError, orUndefined } from "../../../base/lib/errors.ts";
import { newerFormatError } from "../../../base/lib/newer-format.ts";
import { isImageName, isVersionName } from "../../../state/model/image-reference.ts";
import { kernelArgumentError } from "../../../state/model/kernel-arguments.ts";
import { imageFormatVersion, type Manifest, manifestSchema, newerFormatOf } from "../manifest.ts";

const magic = Buffer.from([0x5b, 0x2a, 0x4d, 0x18]);
const marker = Buffer.from("provision-image\n");

/** The size of the header without its JSON. */
export const prefixBytes = 64;

/** The manifest of an image with 5,000 packages has about 200 KiB. */
const mostJsonBytes = 4 * 1024 ** 2;

/** These fields become paths in the store and lines of boot scripts. Fields that only a later release knows are kept. */
const headerSchema = z.object({
  formatVersion: z.literal(imageFormatVersion),
  manifest: manifestSchema.loose().extend({
    name: z.string().refine(isImageName),
    version: z.string().refine(isVersionName),
    inputsDigest: z.string().regex(/^[0-9a-f]{64}$/),
    builtAtMs: z.int().min(0).max(Date.UTC(9999, 0)),
    bytes: z.int().min(0),
    squashfsBytes: z.int().min(0).exactOptional(),
    kernelArguments: z.array(z.string().refine((each) => kernelArgumentError(each) === undefined)),
  }),
});

/** Returns the JSON of the header. */
export function encodeManifest(manifest: unknown): Buffer {
  return Buffer.from(JSON.stringify({ formatVersion: imageFormatVersion, manifest }));
}

/** Returns the start of the header. `sha256` covers the JSON and the archive. */
export function encodePrefix(jsonBytes: number, fileBytes: number, sha256: Buffer): Buffer {
  const prefix = Buffer.concat([magic, Buffer.alloc(4), marker, Buffer.alloc(8), sha256]);
  prefix.writeUInt32LE(prefixBytes - 8 + jsonBytes, 4);
  prefix.writeBigUInt64LE(BigInt(fileBytes), 24);
  return prefix;
}

function signsOf(prefix: Buffer): boolean[] {
  return [prefix.subarray(0, 4).equals(magic), prefix.subarray(8, 24).equals(marker)];
}

/** Returns true for an image file. One of its two signs is enough, so that a damaged file is not taken for a root file system. */
export function isImageFile(file: string): boolean {
  const descriptor = orUndefined(() => (statSync(file).isFile() ? openSync(file, "r") : undefined));
  if (descriptor === undefined) return false;
  try {
    const prefix = Buffer.alloc(prefixBytes);
    readSync(descriptor, prefix);
    return signsOf(prefix).includes(true);
  } finally {
    closeSync(descriptor);
  }
}

/** `archiveAt` is the offset of the compressed archive. */
export type Header = { manifest: Manifest; archiveAt: number };

/**
 * Reads a whole image file, and returns its header if the file is intact. `onShare` gets the progress from 0 to 1.
 * @throws AppError "invalid" if the file is incomplete or damaged
 */
export async function verifyImageFile(
  handle: FileHandle,
  file: string,
  { signal, onShare }: { signal: AbortSignal; onShare: (share: number) => void },
): Promise<Header> {
  const refuse = (problem: string): AppError =>
    new AppError("invalid", `${file} is ${problem}`, { hint: "copy or export the file again" });
  const read = async (length: number, position: number): Promise<Buffer> =>
    (await handle.read(Buffer.alloc(length), 0, length, position)).buffer;
  const { size } = await handle.stat();
  if (size < prefixBytes) throw refuse(`incomplete: it has only ${size} bytes`);
  const prefix = await read(prefixBytes, 0);
  const archiveAt = prefix.readUInt32LE(4) + 8;
  const expected = Number(prefix.readBigUInt64LE(24));
  const isPossible = archiveAt > prefixBytes && archiveAt < Math.min(expected, prefixBytes + mostJsonBytes);
  if (signsOf(prefix).includes(false) || !isPossible) throw refuse("damaged: its header is invalid");
  if (size !== expected)
    throw refuse(
      `${size < expected ? "incomplete" : "damaged"}: it has ${size} bytes instead of ${expected}`,
    );

  const hash = createHash("sha256");
  const piece = Buffer.allocUnsafe(4 * 1024 ** 2);
  for (let position = prefixBytes; position < size;) {
    signal.throwIfAborted();
    const { bytesRead } = await handle.read(piece, 0, piece.length, position);
    if (bytesRead === 0) break;
    hash.update(piece.subarray(0, bytesRead));
    position += bytesRead;
    onShare(position / size);
  }
  if (!hash.digest().equals(prefix.subarray(32))) throw refuse("damaged: it does not match its checksum");

  const value = parseJson((await read(archiveAt - prefixBytes, prefixBytes)).toString());
  const newer = newerFormatOf(value) ?? newerFormatOf((Object(value) as { manifest?: unknown }).manifest);
  if (newer !== undefined) throw newerFormatError(file, `format ${newer}`);
  const { data, error } = headerSchema.safeParse(value);
  if (data === undefined)
    throw refuse(`damaged: ${error.issues[0]?.path.slice(0, 2).join(".") || "its header"} is invalid`);
  return { manifest: data.manifest, archiveAt };
}
