import { createCipheriv, createECDH, createHmac, hash, publicEncrypt, randomBytes } from "node:crypto";
import { ByteWriter } from "../../base/lib/bytes.ts";
import type { EndorsementKey, Evidence } from "./evidence.ts";

/** The header of the file that tpm2_activatecredential reads. */
const fileHeader = new ByteWriter().u32(0xbadc_c0de).u32(1).finish();

const identityLabel = Buffer.from("IDENTITY\0");

/**
 * Seals a secret of up to 32 bytes. Only the TPM that has the endorsement key can open it, and only while the gate's policy holds. This is
 * TPM2_MakeCredential, which needs no TPM (TPM 2.0 Library specification, part 1, "Credential Protection").
 */
export function makeCredential({ endorsementKey, gateName }: Evidence, secret: Uint8Array): Buffer {
  const { seed, encryptedSeed } = shareSeed(endorsementKey);
  const cipher = createCipheriv("aes-128-cfb", deriveKey(seed, "STORAGE", gateName, 128), Buffer.alloc(16));
  const encrypted = Buffer.concat([cipher.update(sized(secret)), cipher.final()]);
  const integrityKey = deriveKey(seed, "INTEGRITY", Buffer.alloc(0), 256);
  const integrity = createHmac("sha256", integrityKey).update(encrypted).update(gateName).digest();
  return Buffer.concat([
    fileHeader,
    sized(Buffer.concat([sized(integrity), encrypted])),
    sized(encryptedSeed),
  ]);
}

/** Returns a new seed, and the data from which the TPM recovers it. */
function shareSeed(endorsementKey: EndorsementKey): { seed: Buffer; encryptedSeed: Buffer } {
  if (endorsementKey.algorithm === "rsa") {
    const seed = randomBytes(32);
    const options = { key: endorsementKey.key, oaepHash: "sha256", oaepLabel: identityLabel };
    return { seed, encryptedSeed: publicEncrypt(options, seed) };
  }
  const ephemeral = createECDH("prime256v1");
  const point = ephemeral.generateKeys();
  const [x, y] = [point.subarray(1, 33), point.subarray(33)];
  // This is the specification's KDFe, for one block.
  const input = new ByteWriter().u32(1).bytes(ephemeral.computeSecret(endorsementKey.point));
  const seed = hash("sha256", input.bytes(identityLabel).bytes(x).bytes(endorsementKey.x).finish(), "buffer");
  return { seed, encryptedSeed: Buffer.concat([sized(x), sized(y)]) };
}

/** This is the specification's KDFa, for keys of up to 256 bits. */
function deriveKey(seed: Buffer, label: string, context: Uint8Array, bits: number): Buffer {
  const input = new ByteWriter()
    .u32(1)
    .bytes(Buffer.from(`${label}\0`))
    .bytes(context)
    .u32(bits)
    .finish();
  return createHmac("sha256", seed)
    .update(input)
    .digest()
    .subarray(0, bits / 8);
}

function sized(bytes: Uint8Array): Uint8Array {
  return new ByteWriter().u16(bytes.length).bytes(bytes).finish();
}
