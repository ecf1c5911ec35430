import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Splits the initrd of an image version into the uncompressed archive of microcode, the common initrd, and the zstd archive of modules. */
export function splitInitrd(version: string): { early: Buffer; common: Buffer; drivers: Buffer } {
  const initrd = readFileSync(join(version, "initrd.img"));
  const common = readFileSync(join(version, "rootfs/boot/initrd-common.img"));
  const offset = initrd.indexOf(common);
  if (offset === -1) throw new Error(`the initrd of ${version} lacks the common initrd`);
  const drivers = initrd.subarray(initrd.indexOf("28b52ffd", offset + common.length, "hex"));
  return { early: initrd.subarray(0, offset), common, drivers };
}
