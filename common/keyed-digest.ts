import { hash } from "node:crypto";

const blockBytes = 64;
const digestBytes = 32;
/** Size of the reusable buffer for the input text. A longer text needs a new buffer. */
const roomBytes = 256;

/**
 * Computes HMAC-SHA-256 (RFC 2104) of short texts with a fixed key. It is used instead of Node's `createHmac`, which is slower because it
 * creates an object for every text.
 */
export class KeyedDigest {
  readonly #inner = Buffer.alloc(blockBytes + roomBytes);
  readonly #outer = Buffer.alloc(blockBytes + digestBytes);

  constructor(key: string) {
    const bytes = Buffer.from(key);
    const block = Buffer.alloc(blockBytes);
    block.set(bytes.length > blockBytes ? hash("sha256", bytes, "buffer") : bytes);
    for (const [at, byte] of block.entries()) {
      this.#inner[at] = byte ^ 0x36;
      this.#outer[at] = byte ^ 0x5c;
    }
  }

  /** Returns the HMAC as 64 hex digits. */
  of(text: string | Uint8Array): string {
    // Each UTF-16 code unit takes at most 3 bytes in UTF-8.
    const message =
      typeof text === "string" && text.length * 3 <= roomBytes
        ? this.#inner.subarray(0, blockBytes + this.#inner.write(text, blockBytes))
        : Buffer.concat([this.#inner.subarray(0, blockBytes), Buffer.from(text)]);
    this.#outer.write(hash("sha256", message, "latin1"), blockBytes, "latin1");
    return hash("sha256", this.#outer, "hex");
  }
}
