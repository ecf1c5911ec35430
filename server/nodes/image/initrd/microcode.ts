import type { CpioEntry, CpioFile } from "../../../base/lib/cpio.ts";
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

/**
 * Reduces the result of `microcodeEntries` to the updates for these CPUs, such as `GenuineIntel-6-85-7`. Intel's updates are selected by
 * stepping, for all platforms. AMD's are selected by family, because kernels differ in how they match a model.
 */
export function microcodeFor(files: readonly CpioFile[], cpus: readonly string[]): CpioFile[] {
  return files.flatMap((file) => {
    const vendor = /(\w+)\.bin$/.exec(file.path)?.[1];
    const bytes = Buffer.from(file.content.buffer, file.content.byteOffset, file.content.length);
    const isPresent = (...numbers: number[]): boolean =>
      cpus.some((cpu) => `${cpu}-`.startsWith(`${[vendor, ...numbers].join("-")}-`));
    if (!isPresent()) return [];
    const parts =
      vendor === "GenuineIntel"
        ? intelUpdates(bytes).filter((update) =>
            intelSignatures(update).some((signature) => isPresent(...decodeSignature(signature))),
          )
        : (amdContainers(bytes)?.flatMap(({ container, signatures }) =>
            signatures.some((signature) => isPresent(decodeSignature(signature)[0])) ? [container] : [],
          ) ?? [bytes]);
    return parts.length === 0 ? [] : [{ ...file, content: Buffer.concat(parts) }];
  });
}

/** Returns the family, model and stepping in the result of CPUID 1, as Linux computes them (arch/x86/lib/cpu.c). */
function decodeSignature(signature: number): [family: number, model: number, stepping: number] {
  const base = (signature >> 8) & 0xf;
  const family = base === 0xf ? base + ((signature >> 20) & 0xff) : base;
  const model = ((signature >> 4) & 0xf) + (family >= 6 ? (signature >> 12) & 0xf0 : 0);
  return [family, model, signature & 0xf];
}

/** Returns the CPUs of an update: the one in its header, and those in the table that may follow its data. */
function intelSignatures(update: Buffer): number[] {
  const signatures = [update.readUInt32LE(12)];
  const table = 48 + (update.readUInt32LE(28) || 2000);
  for (let at = table + 20; at + 12 <= update.length; at += 12) signatures.push(update.readUInt32LE(at));
  return signatures;
}

/**
 * Splits AMD's file into its containers, or returns undefined if it has another format. A container has a magic number, a table of CPUs,
 * and patches; the table and each patch begin with a type and a length (arch/x86/kernel/cpu/microcode/amd.c of Linux).
 */
function amdContainers(file: Buffer): { container: Buffer; signatures: number[] }[] | undefined {
  const containers = [];
  for (let at = 0; at < file.length;) {
    const start = at;
    if (at + 12 > file.length || file.readUInt32LE(at) !== 0x414d44) return undefined;
    at += 12 + file.readUInt32LE(at + 8);
    if (at > file.length) return undefined;
    const signatures = [];
    for (let entry = start + 12; entry + 16 <= at; entry += 16) signatures.push(file.readUInt32LE(entry));
    while (at + 8 <= file.length && file.readUInt32LE(at) === 1) at += 8 + file.readUInt32LE(at + 4);
    containers.push({ container: file.subarray(start, at), signatures });
  }
  return containers;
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
