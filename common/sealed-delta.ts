/**
 * A small delta of the member list in the reply to a heartbeat (heartbeat.ts). Part of the contract (contract.ts).
 *
 * The list is not public, so the delta is encrypted with AES-256-GCM, under a key that is derived from that of the
 * heartbeats. The text is the Base64 of: nonce (12 bytes) | tag (16 bytes) | encrypted delta.
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { keyedDigest } from "./keyed-digest.ts";

const nonceBytes = 12;
const tagEnd = nonceBytes + 16;

/** With a delta of this size, the reply still fits into one Ethernet frame. */
export const maxSealedDeltaBytes = 900;

export function sealDelta(delta: Buffer, key: string): string {
  const nonce = randomBytes(nonceBytes);
  const cipher = createCipheriv("aes-256-gcm", cipherKey(key), nonce);
  const encrypted = Buffer.concat([cipher.update(delta), cipher.final()]);
  return Buffer.concat([nonce, cipher.getAuthTag(), encrypted]).toString("base64");
}

/** Returns undefined if the text was not sealed with this key. */
export function openDelta(sealed: string, key: string): Buffer | undefined {
  try {
    const bytes = Buffer.from(sealed, "base64");
    const decipher = createDecipheriv("aes-256-gcm", cipherKey(key), bytes.subarray(0, nonceBytes));
    decipher.setAuthTag(bytes.subarray(nonceBytes, tagEnd));
    return Buffer.concat([decipher.update(bytes.subarray(tagEnd)), decipher.final()]);
  } catch {
    return undefined;
  }
}

/** Every datagram begins with a control character, so none has this value as its HMAC. */
function cipherKey(key: string): Buffer {
  return Buffer.from(keyedDigest(key, "member list"), "hex");
}
