import { promisify } from "node:util";
import { constants, zstdCompress, zstdDecompress, zstdDecompressSync } from "node:zlib";
import { type CpioFile, newcArchive, readNewcArchive } from "../../../base/lib/cpio.ts";
import { AppError, orUndefined } from "../../../base/lib/errors.ts";
import { alignedArchives, firmwareListPlace, modprobeSettingsPlace } from "./initrd.ts";
import { moduleName } from "./kernel.ts";
import { microcodeFor } from "./microcode.ts";
import { readModuleAliases, readModuleIndex } from "./module-index.ts";
import type { ModuleSet, Selection } from "./select-modules.ts";

// Cuts an image's initrd down to one kind of hardware. The index of modules stays complete, so that a missing driver is still requested.

/** The three archives that `assembleInitrd` has joined. `directory` holds the modules, and `firmware` lists the files of each. */
export type WholeInitrd = ModuleSet & {
  microcode: readonly CpioFile[];
  common: Buffer;
  files: readonly CpioFile[];
  directory: string;
  firmware: ReadonlyMap<string, readonly string[]>;
};

const zstdMagic = 0xfd2fb528;

/** modprobe reads the binary forms of these files, or does not read them at all. */
const unusedIndex = /\/modules\.(?:alias|symbols|order)$/;

/** @throws Error if the initrd is damaged, or was not written by `assembleInitrd` for a kernel that reads zstd */
export async function splitInitrd(bytes: Buffer): Promise<WholeInitrd> {
  const { early, starts } = archivesOf(bytes);
  const [first, last] = [starts[0], starts.at(-1)];
  if (first === last) throw new AppError("invalid", "it has no separate archive of modules");
  const { files } = readNewcArchive(await promisify(zstdDecompress)(bytes.subarray(last)));
  const text = (place: string): string => decodeLatin1(files.find(({ path }) => path === place));
  const directory = files.find(({ path }) => path.endsWith("/modules.dep"))?.path.replace(/\/[^/]+$/, "");
  if (directory === undefined || text(firmwareListPlace) === "")
    throw new AppError("invalid", "its last archive has no list of modules and firmware");
  // The image's settings may declare further soft dependencies.
  const withSettings = (place: string): string =>
    place.endsWith(".softdep") ? `${text(place)}\n${text(modprobeSettingsPlace)}` : text(place);
  return {
    microcode: early,
    common: bytes.subarray(first, last),
    files,
    directory,
    index: readModuleIndex({ text: withSettings }, { modules: directory }),
    aliases: readModuleAliases({ text }, { modules: directory }),
    firmware: new Map(Object.entries(JSON.parse(text(firmwareListPlace)) as Record<string, string[]>)),
  };
}

/** Returns the files of the uncompressed first archive, and where each zstd archive after it starts. */
function archivesOf(bytes: Buffer): { early: CpioFile[]; starts: number[] } {
  const early = bytes.toString("latin1", 0, 6) === "070701" ? readNewcArchive(bytes) : { files: [], end: 0 };
  const starts: number[] = [];
  for (let at = early.end; at < bytes.length;) {
    if (bytes[at] === 0) at += 1;
    else {
      starts.push(at);
      at = endOfFrame(bytes, at);
    }
  }
  return { early: early.files, starts };
}

/** Returns the kernel that the modules in the last archive of any initrd are for, or undefined if it has none or does not use zstd. */
export function initrdRelease(bytes: Buffer): string | undefined {
  const archive = orUndefined(() => zstdDecompressSync(bytes.subarray(archivesOf(bytes).starts.at(-1))));
  const end = archive?.indexOf("/modules.dep\0") ?? 0;
  return /lib\/modules\/(\d[^/\0]*)$/.exec(archive?.toString("latin1", end - 100, end) ?? "")?.[1];
}

/** Returns an initrd with the selected modules, their firmware, and the microcode for `cpus`. The same input gives the same bytes. */
export async function smallInitrd(
  whole: WholeInitrd,
  { kept, missingDrivers }: Selection,
  cpus: readonly string[],
): Promise<Buffer> {
  const omitted = new Set(whole.index.keys()).difference(kept);
  const filesOf = (names: ReadonlySet<string>): Set<string> =>
    new Set(
      [...names].flatMap((name) => [
        `${whole.directory}/${whole.index.get(name)?.file}`,
        ...(whole.firmware.get(name) ?? []),
      ]),
    );
  const unwanted = filesOf(omitted).difference(filesOf(kept));
  // modprobe ignores the install command of a module that has soft dependencies.
  const withoutSoftDependencies = (file: CpioFile): CpioFile =>
    textFile(
      file.path,
      decodeLatin1(file).replaceAll(/^[ \t]*softdep\s+(\S+).*\n/gm, (line, name: string) =>
        omitted.has(moduleName(name)) ? "" : line,
      ),
    );
  // modprobe loads a driver's libraries first, and would stop at a missing one before it reaches the driver's command.
  const commands = [...omitted].map(
    (name) =>
      `install ${name} ${missingDrivers.has(name) ? `provision-retry-whole "driver ${name}"` : ":"}\n`,
  );
  // Only these vendors have microcode. The name of another may contain spaces, which the agent removes and check-cpu.sh does not.
  const checksCpus =
    whole.microcode.length > 0 && cpus.every((cpu) => /^(?:GenuineIntel|AuthenticAMD)-/.test(cpu));
  const files = [
    ...whole.files
      .filter(({ path }) => !unwanted.has(path) && !unusedIndex.test(path))
      .map((file) =>
        file.path.endsWith(".softdep") || file.path === modprobeSettingsPlace
          ? withoutSoftDependencies(file)
          : file,
      ),
    textFile("/etc/modprobe.d/provision-omitted.conf", commands.join("")),
    // images/common/dracut/96provision/check-cpu.sh reads this file.
    ...(checksCpus ? [textFile("/etc/provision-cpus", `${cpus.join(" ")}\n`)] : []),
  ];
  const microcode = microcodeFor(whole.microcode, cpus);
  const drivers = await promisify(zstdCompress)(newcArchive(files).subarray(), {
    params: { [constants.ZSTD_c_compressionLevel]: 9 },
  });
  return alignedArchives([
    ...(microcode.length === 0 ? [] : [newcArchive(microcode).subarray()]),
    whole.common,
    drivers,
  ]);
}

/** Returns where the zstd frame at `start` ends (RFC 8878 section 3.1.1). */
function endOfFrame(bytes: Buffer, start: number): number {
  const invalid = (): AppError => new AppError("invalid", `it has no complete zstd archive at byte ${start}`);
  if (start + 5 > bytes.length || bytes.readUInt32LE(start) !== zstdMagic) throw invalid();
  const flags = bytes.readUInt8(start + 4);
  const isSingleSegment = (flags & 0x20) !== 0;
  const sizeBytes = [Number(isSingleSegment), 2, 4, 8][flags >> 6] ?? 0;
  let at = start + 5 + Number(!isSingleSegment) + ([0, 1, 2, 4][flags & 3] ?? 0) + sizeBytes;
  for (let isLast = false; !isLast;) {
    if (at + 3 > bytes.length) throw invalid();
    const header = bytes.readUIntLE(at, 3);
    const isRepeatedByte = ((header >> 1) & 3) === 1;
    at += 3 + (isRepeatedByte ? 1 : header >> 3);
    isLast = (header & 1) === 1;
  }
  const end = at + ((flags & 4) === 0 ? 0 : 4);
  if (end > bytes.length) throw invalid();
  return end;
}

function decodeLatin1(file: CpioFile | undefined): string {
  return Buffer.from(file?.content ?? []).toString("latin1");
}

function textFile(path: string, text: string): CpioFile {
  return { kind: "file", path, mode: 0o644, content: Buffer.from(text, "latin1") };
}
