import { createHash } from "node:crypto";

/** Returns the value in a disk's ownership marker that shows whose it is. It does not reveal the mark (`StorageConfig.mark`). */
export function claimDigest(mark: string): string {
  return createHash("sha256").update(`${mark}\0claim`).digest("hex").slice(0, 32);
}
