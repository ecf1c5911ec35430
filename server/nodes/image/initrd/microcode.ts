import type { CpioEntry } from "../../../base/lib/cpio.ts";
import { decompressed } from "./compression.ts";
import type { Tree } from "../foreign-tree.ts";
import { firmwareDirectory } from "./initrd-modules.ts";

/** Enterprise Linux keeps Intel's files here, and links them into /lib/firmware only on a running system. */
const caveats = "/usr/share/microcode_ctl/ucode_with_caveats";

/**
 * Returns the directories that Enterprise Linux loads by default. `intel` has old revisions for some processors, whose current ones are in
 * a directory beside it; the kernel picks the newest.
 */
function intelOfEnterpriseLinux(tree: Tree): string[] {
  return tree
    .list(caveats)
    .filter((name) => !/^\s*disable\s.*\bearly\b/m.test(tree.text(`${caveats}/${name}/config`)))
    .map((name) => `${caveats}/${name}/intel-ucode`);
}

/** Returns the tree's CPU microcode as the kernel looks for it at the start of an initrd (Documentation/arch/x86/microcode.rst). */
export function microcodeEntries(tree: Tree): CpioEntry[] {
  const read = (directory: string, pattern: RegExp): Buffer[] =>
    tree
      .list(directory)
      .filter((name) => pattern.test(name))
      .flatMap((name) => {
        const bytes = tree.read(`${directory}/${name}`);
        return bytes === undefined ? [] : [decompressed(bytes, `${directory}/${name}`)];
      });
  const firmware = firmwareDirectory(tree);
  const intelName = /^[0-9a-f]{2}-[0-9a-f]{2}-[0-9a-f]{2}(?:\.initramfs)?(?:\.xz|\.zst)?$/;
  const intel = [`${firmware}/intel-ucode`, ...intelOfEnterpriseLinux(tree)].flatMap((each) =>
    read(each, intelName),
  );
  const vendors = {
    AuthenticAMD: read(`${firmware}/amd-ucode`, /\.bin(?:\.xz|\.zst)?$/),
    GenuineIntel: distinct(intel.flatMap(intelUpdates)),
  };
  return Object.entries(vendors)
    .filter(([, parts]) => parts.length > 0)
    .map(([vendor, parts]) => ({
      kind: "file",
      path: `/kernel/x86/microcode/${vendor}.bin`,
      mode: 0o644,
      content: Buffer.concat(parts),
    }));
}

/** Splits a file into its updates. Each has a 48-byte header with its length (Intel SDM, volume 3, "Microcode Update Facilities"). */
function intelUpdates(file: Buffer): Buffer[] {
  const updates: Buffer[] = [];
  for (let at = 0; at + 48 <= file.length;) {
    const length = Math.max(48, file.readUInt32LE(at + 32) || 2048);
    updates.push(file.subarray(at, at + length));
    at += length;
  }
  return updates;
}

/** An update for several processors is in the file of each. Keeping one copy saves megabytes at every boot. */
function distinct(updates: readonly Buffer[]): Buffer[] {
  return updates.filter((update, index) => updates.findIndex((other) => other.equals(update)) === index);
}
