/** DER (ITU-T X.690), as far as a certificate needs it. */

const tag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

export function element(tagByte: number, ...contents: Uint8Array[]): Buffer {
  const content = Buffer.concat(contents);
  const { length } = content;
  if (length < 0x80) return Buffer.concat([Buffer.from([tagByte, length]), content]);
  if (length < 0x100) return Buffer.concat([Buffer.from([tagByte, 0x81, length]), content]);
  if (length >= 0x10000)
    throw new Error(`a DER element of ${length} bytes exceeds the limit of 65,535 bytes`);
  return Buffer.concat([Buffer.from([tagByte, 0x82, length >> 8, length & 0xff]), content]);
}

export const sequence = (...items: Uint8Array[]): Buffer => element(tag.sequence, ...items);
export const set = (...items: Uint8Array[]): Buffer => element(tag.set, ...items);
export const octets = (content: Uint8Array): Buffer => element(tag.octetString, content);
export const bits = (content: Uint8Array, unused = 0): Buffer =>
  element(tag.bitString, Buffer.from([unused]), content);
export const utf8 = (text: string): Buffer => element(tag.utf8, Buffer.from(text));
export const utcTime = (text: string): Buffer => element(tag.utcTime, Buffer.from(text));
export const generalizedTime = (text: string): Buffer => element(tag.generalizedTime, Buffer.from(text));
export const yes: Buffer = element(tag.boolean, Buffer.from([0xff]));

/** Of an unsigned number, most significant byte first. */
export function integer(magnitude: Uint8Array): Buffer {
  let from = 0;
  while (from < magnitude.length - 1 && magnitude[from] === 0) from += 1;
  const bytes = magnitude.subarray(from);
  return element(tag.integer, (bytes[0] ?? 0) >= 0x80 ? Buffer.from([0]) : Buffer.alloc(0), bytes);
}

/** `2.5.4.3` */
export function objectId(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split(".").map(Number);
  const bytes = [first * 40 + second, ...rest].flatMap((arc) => {
    const septets = [arc & 0x7f];
    for (let left = arc >>> 7; left > 0; left >>>= 7) septets.unshift((left & 0x7f) | 0x80);
    return septets;
  });
  return element(tag.objectId, Buffer.from(bytes));
}
