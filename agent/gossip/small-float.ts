/** The maximum of a 12-bit float (8 bits of mantissa, 4 of exponent). Values below 512 are exact, and others are within 0.4 %. */
export const smallFloatLimit = 511 * 2 ** 14;

/** Encodes a value. It rounds down, so that free capacity is never overstated. */
export function toSmallFloat(value: number): number {
  const whole = Math.floor(Math.min(Math.max(value, 0), smallFloatLimit));
  if (whole < 256) return whole;
  const exponent = 24 - Math.clz32(whole);
  return (exponent << 8) | ((whole >>> (exponent - 1)) - 256);
}

export function fromSmallFloat(bits: number): number {
  const exponent = bits >>> 8;
  const mantissa = bits & 0xff;
  return exponent === 0 ? mantissa : (256 + mantissa) * 2 ** (exponent - 1);
}
