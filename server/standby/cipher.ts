import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";
import { AppError } from "../base/lib/errors.ts";

const format = 1;
const saltBytes = 24;
const tagBytes = 16;
const headerBytes = 1 + saltBytes;

/** Returns a new key for `Cipher`, as hexadecimal text. */
export function generateDataKey(): string {
  return randomBytes(32).toString("hex");
}

/**
 * Encrypts the values in etcd with AES-256-GCM, so that the witness can neither read nor change them. Each value has its
 * own derived key, because one key is safe for only 2^32 random nonces (NIST SP 800-38D, section 8.3).
 */
export class Cipher {
  readonly #key: Buffer;

  /** `dataKey` comes from `generateDataKey`. Only heads have it. */
  constructor(dataKey: string) {
    if (!/^[0-9a-f]{64}$/.test(dataKey.trim()))
      throw new AppError("environment", "the heads' data key is damaged");
    this.#key = Buffer.from(dataKey.trim(), "hex");
  }

  /** `name` is the value's key in etcd. The value cannot be decrypted under another name. */
  encrypt(name: string, value: Uint8Array): Buffer {
    const salt = randomBytes(saltBytes);
    const cipher = createCipheriv("aes-256-gcm", ...this.#derive(salt)).setAAD(Buffer.from(name));
    return Buffer.concat([
      Buffer.of(format),
      salt,
      cipher.update(value),
      cipher.final(),
      cipher.getAuthTag(),
    ]);
  }

  /** @throws AppError("environment") if the value was changed, or encrypted with another key or name */
  decrypt(name: string, value: Buffer): Buffer {
    try {
      if (value[0] !== format || value.length < headerBytes + tagBytes) throw new Error("unknown format");
      const decipher = createDecipheriv("aes-256-gcm", ...this.#derive(value.subarray(1, headerBytes)));
      decipher.setAAD(Buffer.from(name)).setAuthTag(value.subarray(-tagBytes));
      return Buffer.concat([decipher.update(value.subarray(headerBytes, -tagBytes)), decipher.final()]);
    } catch (error) {
      const message = `cannot decrypt ${name} from etcd: it is damaged, or this head has the wrong data key`;
      throw new AppError("environment", message, { cause: error });
    }
  }

  #derive(salt: Buffer): [key: Buffer, nonce: Buffer] {
    const bytes = Buffer.from(hkdfSync("sha256", this.#key, salt, "provision etcd value", 44));
    return [bytes.subarray(0, 32), bytes.subarray(32)];
  }
}
