import { lstatSync, statSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Returns a test for the files of a checkout that their owner has made private. A mode alone does not show that, because it depends on
 * the umask. So a file is private if fewer users can read it than `reference`: the cluster file, or an image's `image.yaml`.
 * `top` is the real path of the checkout.
 */
export function stricterThan(reference: string, top: string): (file: string, mode: number) => boolean {
  const granted = (statSync(reference, { throwIfNoEntry: false })?.mode ?? 0) & 0o044;
  return (file, mode) => {
    let readable = mode;
    // A user who cannot enter a directory cannot read its files.
    for (let above = dirname(file); above.length > top.length; above = dirname(above))
      readable &= lstatSync(above).mode << 2;
    return (readable & 0o004) === 0 && (granted & ~readable) !== 0;
  };
}
