import { createHmac } from "node:crypto";

/** Returns the HMAC-SHA-256 of a text as 64 hexadecimal digits. */
export function keyedDigest(key: string, text: string | Uint8Array): string {
  return createHmac("sha256", key).update(text).digest("hex");
}
