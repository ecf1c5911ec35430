import { createPublicKey, hash, type KeyObject } from "node:crypto";
import { ByteReader, ByteWriter } from "../../base/lib/bytes.ts";
import { DecodeError } from "../../base/lib/errors.ts";

// Decodes and checks what the initrd sends about its TPM (images/common/dracut/96provision/provision-identity.sh). The structures are those of
// the TPM 2.0 Library specification, part 2.

/** Valid evidence has at most 460 bytes. */
export const maxEvidenceBytes = 1024;

export type EndorsementKey = { fingerprint: string } & (
  | { algorithm: "rsa"; key: KeyObject }
  /** `x` is the coordinate as the TPM encodes it, and `point` is the uncompressed point. */
  | { algorithm: "ecc"; x: Uint8Array; point: Uint8Array }
);

export type Evidence = {
  endorsementKey: EndorsementKey;
  /** The TPM name of the gate: an object that can activate a credential only while PCR 15 is in `pcrState`. */
  gateName: Uint8Array;
  /** `reset` if PCR 15 is zero, otherwise a hash of its bank and value. */
  pcrState: string;
};

const algorithms = { rsa: 0x01, hmac: 0x05, aes: 0x06, keyedHash: 0x08, sha256: 0x0b, null: 0x10, ecc: 0x23 };
const cfbMode = 0x43;
const nistP256 = 0x03;
const commands = { activateCredential: 0x147, policyCommandCode: 0x16c, policyPcr: 0x17f };

/** The size of a PCR in the banks SHA-1, SHA-256, SHA-384 and SHA-512, by algorithm number. */
const pcrBytes: ReadonlyMap<number, number> = new Map([
  [0x04, 20],
  [0x0b, 32],
  [0x0c, 48],
  [0x0d, 64],
]);

/** Templates L-1 and L-2 of the TCG EK Credential Profile: a restricted decryption key that cannot leave its TPM. */
const endorsementAttributes = 0x0003_00b2;
const endorsementPolicy = Buffer.from(
  "837197674484b3f81a90cc8d46a5d724fd52d76e06520b64f2a1da1b331469aa",
  "hex",
);

/** fixedTPM, fixedParent, sensitiveDataOrigin, adminWithPolicy, noDA and sign. Without adminWithPolicy, a password would bypass the policy. */
const gateAttributes = 0x0004_04b2;

/**
 * Decodes the endorsement key and the gate (each a TPM2B_PUBLIC), followed by the bank and the value of PCR 15 (a TPMT_HA).
 * @throws DecodeError if the data is malformed, or a key has other attributes or another policy than expected
 */
export function decodeEvidence(bytes: Uint8Array): Evidence {
  if (bytes.length > maxEvidenceBytes) throw invalid(`more than ${maxEvidenceBytes} bytes`);
  const reader = new ByteReader(bytes);
  const endorsementKey = decodeEndorsementKey(sized(reader));
  const gate = sized(reader);
  const bank = reader.u16();
  if (pcrBytes.get(bank) !== reader.remaining) throw invalid("PCR 15 has an unknown bank or a wrong size");
  const pcr = reader.bytes(reader.remaining);
  const policy = gatePolicy(bank, pcr);
  checkGate(gate, policy);
  return {
    endorsementKey,
    gateName: new ByteWriter().u16(algorithms.sha256).bytes(sha256(gate)).finish(),
    pcrState: pcr.every((byte) => byte === 0) ? "reset" : policy.toString("hex"),
  };
}

function decodeEndorsementKey(area: Uint8Array): EndorsementKey {
  const reader = new ByteReader(area);
  const type = reader.u16();
  checkHeader(reader, "the endorsement key", endorsementAttributes, endorsementPolicy);
  const parameters = [algorithms.aes, 128, cfbMode, algorithms.null];
  if (type !== algorithms.rsa && type !== algorithms.ecc)
    throw invalid("the endorsement key is neither an RSA nor an ECC key");
  // An RSA key has 2048 bits and the default exponent, which is written as 32 zero bits.
  parameters.push(...(type === algorithms.rsa ? [2048, 0, 0] : [nistP256, algorithms.null]));
  if (parameters.some((expected) => reader.u16() !== expected))
    throw invalid("the endorsement key has non-standard parameters");
  const key = type === algorithms.rsa ? rsaKey(sized(reader)) : eccKey(sized(reader), sized(reader));
  if (reader.remaining > 0) throw invalid("the endorsement key has trailing data");
  return key;
}

function rsaKey(modulus: Uint8Array): EndorsementKey {
  const [first = 0, last = 0] = [modulus[0], modulus.at(-1)];
  if (modulus.length !== 256 || first < 0x80 || last % 2 === 0)
    throw invalid("the endorsement key has an invalid modulus");
  const key = createPublicKey({ format: "jwk", key: { kty: "RSA", n: base64url(modulus), e: "AQAB" } });
  return { algorithm: "rsa", key, fingerprint: fingerprintOf("rsa", key) };
}

function eccKey(x: Uint8Array, y: Uint8Array): EndorsementKey {
  if (x.length > 32 || y.length > 32) throw invalid("the endorsement key is not a point of NIST P-256");
  const padded = (value: Uint8Array): Buffer => Buffer.concat([Buffer.alloc(32 - value.length), value]);
  const jwk = { kty: "EC", crv: "P-256", x: base64url(padded(x)), y: base64url(padded(y)) };
  try {
    const fingerprint = fingerprintOf("ecc", createPublicKey({ format: "jwk", key: jwk }));
    return { algorithm: "ecc", x, point: Buffer.concat([Buffer.of(4), padded(x), padded(y)]), fingerprint };
  } catch {
    throw invalid("the endorsement key is not a point of NIST P-256");
  }
}

function checkGate(area: Uint8Array, policy: Buffer): void {
  const reader = new ByteReader(area);
  if (reader.u16() !== algorithms.keyedHash) throw invalid("the gate key is not a keyed hash");
  checkHeader(reader, "the gate key", gateAttributes, policy);
  const isHmac = reader.u16() === algorithms.hmac && reader.u16() === algorithms.sha256;
  if (!isHmac || sized(reader).length !== 32 || reader.remaining > 0)
    throw invalid("the gate key is not an HMAC key with SHA-256");
}

/** Checks the fields that all kinds of TPMT_PUBLIC have after their type. */
function checkHeader(reader: ByteReader, what: string, attributes: number, policy: Buffer): void {
  if (reader.u16() !== algorithms.sha256) throw invalid(`${what} is not named with SHA-256`);
  if (reader.u32() !== attributes) throw invalid(`${what} has the wrong attributes`);
  if (!policy.equals(sized(reader))) throw invalid(`${what} has the wrong policy`);
}

/**
 * Returns the digest of the policy "PCR 15 has this value, and the command is ActivateCredential". A TPM drops a bank that is not active
 * from the selection before it hashes it, so such a bank cannot satisfy the policy.
 */
function gatePolicy(bank: number, pcr: Uint8Array): Buffer {
  const selection = new ByteWriter().u32(1).u16(bank).u8(3).u8(0).u8(0x80).u8(0).finish();
  const first = new ByteWriter().zeros(32).u32(commands.policyPcr).bytes(selection).bytes(sha256(pcr));
  const second = new ByteWriter().bytes(sha256(first.finish()));
  return sha256(second.u32(commands.policyCommandCode).u32(commands.activateCredential).finish());
}

function fingerprintOf(algorithm: EndorsementKey["algorithm"], key: KeyObject): string {
  return `${algorithm}:${hash("sha256", key.export({ type: "spki", format: "der" }))}`;
}

/** Reads a TPM2B: a 16-bit size and that many bytes. */
function sized(reader: ByteReader): Uint8Array {
  return reader.bytes(reader.u16());
}

function sha256(bytes: Uint8Array): Buffer {
  return hash("sha256", bytes, "buffer");
}

function base64url(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("base64url");
}

function invalid(message: string): DecodeError {
  return new DecodeError("bad-value", 0, message);
}
