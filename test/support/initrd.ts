/** Splits an initrd into the uncompressed archive of microcode and the zstd archive that follows it. */
export function splitInitrd(initrd: Buffer): { early: Buffer; main: Buffer } {
  const offset = initrd.indexOf("28b52ffd", initrd.indexOf("TRAILER!!!"), "hex");
  return { early: initrd.subarray(0, offset), main: initrd.subarray(offset) };
}
