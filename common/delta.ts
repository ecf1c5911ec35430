/**
 * A delta turns the content that a node has, the base, into the one that it should have. Part of the contract (contract.ts).
 *
 * It is the SHA-256 of the result, followed by the result, compressed by Zstandard with the base as its dictionary.
 * A delta from the empty base is thus the whole content, compressed.
 */
import { hash } from "node:crypto";

export const deltaDigestBytes = 32;

/** Neither a base nor a result is larger. */
export const maxDeltaContentBytes = 64 * 1024 * 1024;

/** Returns the result of a delta, or undefined if the delta is damaged or was made for another base. */
export function applyDelta(delta: Buffer, base?: Uint8Array): Buffer | undefined {
  try {
    const result = decompress(delta.subarray(deltaDigestBytes), base);
    return hash("sha256", result, "buffer").equals(delta.subarray(0, deltaDigestBytes)) ? result : undefined;
  } catch {
    return undefined;
  }
}

/** Zstandard would parse a base that begins with the magic number of its own dictionaries, so a zero byte comes first. */
export function dictionaryOf(base: Uint8Array = new Uint8Array()): Buffer {
  return Buffer.concat([Buffer.alloc(1), base]);
}

/** Returns the name by which a client refers to the result of a delta. Only its leading SHA-256 is read. */
export function resultDigest(delta: Buffer): string {
  return delta.toString("hex", 0, deltaDigestBytes / 2);
}

/** Decompresses Zstandard. The module is loaded on first use, so that it does not delay the start of an agent. */
export function decompress(bytes: Uint8Array, base?: Uint8Array): Buffer {
  const options = { dictionary: dictionaryOf(base), maxOutputLength: maxDeltaContentBytes };
  return process.getBuiltinModule("node:zlib").zstdDecompressSync(bytes, options);
}
