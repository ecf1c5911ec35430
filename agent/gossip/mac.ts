// Not an `import`, because importing evaluates every export of the module and slows startup (see session/head-client.ts).
const { hash } = process.getBuiltinModule("node:crypto");

const blockBytes = 64;
const digestBytes = 32;

/** The padded key blocks for the inner and outer hash, each followed by space for its input. */
type Pads = { inner: Buffer; outer: Buffer };

const padsOf = new WeakMap<Uint8Array, Pads>();

/**
 * Returns the HMAC-SHA256 (RFC 2104) as a "latin1" byte string. Node's `createHmac` is not used because it creates several objects per
 * message, and so takes more than twice the CPU time in an idle agent.
 */
export function hmacSha256(secret: Uint8Array, message: Uint8Array): string {
  let pads = padsOf.get(secret);
  if (pads === undefined || pads.inner.length < blockBytes + message.length) {
    pads = makePads(secret, Math.max(message.length, 2048));
    padsOf.set(secret, pads);
  }
  const { inner, outer } = pads;
  inner.set(message, blockBytes);
  outer.write(hash("sha256", inner.subarray(0, blockBytes + message.length), "latin1"), blockBytes, "latin1");
  return hash("sha256", outer, "latin1");
}

function makePads(secret: Uint8Array, room: number): Pads {
  const key = secret.length > blockBytes ? hash("sha256", secret, "buffer") : secret;
  const padded = (pad: number, bytes: number): Buffer => {
    const block = Buffer.alloc(blockBytes + bytes);
    for (let index = 0; index < blockBytes; index += 1) block[index] = (key[index] ?? 0) ^ pad;
    return block;
  };
  return { inner: padded(0x36, room), outer: padded(0x5c, digestBytes) };
}
