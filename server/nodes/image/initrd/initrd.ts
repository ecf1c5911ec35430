import { mkdirSync } from "node:fs";
import path from "node:path";
import { constants, gzipSync, zstdCompressSync } from "node:zlib";
import { scratchDirectory } from "../../../../common/remove-tree.ts";
import { type CpioEntry, newcArchive } from "../../../base/lib/cpio.ts";
import { AppError, errnoOf } from "../../../base/lib/errors.ts";
import type { Log } from "../../../base/lib/log.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { execa } from "../../../base/os/execa.ts";
import { notInstalled } from "../../../base/os/system-packages.ts";
import { decompressed } from "./compression.ts";
import { Tree } from "../foreign-tree.ts";
import {
  firmwareDirectory,
  firmwareFiles,
  modprobeSettings,
  standardModules,
  vendorDrivers,
} from "./initrd-modules.ts";
import { type Kernel, moduleName, readsZstd } from "./kernel.ts";
import { microcodeEntries } from "./microcode.ts";
import { type Module, readModuleIndex, withDependencies } from "./module-index.ts";

/** Every finished image has its initrd here. */
export const initrdPlace = "/boot/initrd.img";

/** The part of the initrd that is the same for all images of an architecture. images/common/build-initrd creates it. */
export const commonInitrdPlace = "/boot/initrd-common.img";

/** Lists what the initrd can do, one feature per line. It is copied together with the initrd. */
export const initrdFeaturesPlace = "/boot/initrd-features";

/** The script that creates the common initrd. Only debian-13 and the images that are derived from it have it. */
export const initrdScriptPlace = "/usr/lib/provision/build-initrd";

/** The drivers that an image's definitions add to its initrd, one per line. */
export const driverListPlace = "/usr/lib/provision/initrd-drivers";

/** This file in the initrd maps the name of each module to its firmware files, so that the head can leave out both together. */
export const firmwareListPlace = "/usr/lib/provision/module-firmware.json";

/** This file in the initrd has the image's settings for modprobe. */
export const modprobeSettingsPlace = "/etc/modprobe.d/provision-image.conf";

export type InitrdOptions = {
  architecture: ImageArchitecture;
  /** If true, a listed NIC driver that lacks firmware is an error instead of a warning. */
  requireFirmware: boolean;
  log: Log;
  signal: AbortSignal;
};

/**
 * Writes /boot/initrd.img from three archives, which the kernel unpacks in order: the image's CPU microcode, the common initrd, and
 * the image's modules and firmware. small-initrd.ts takes the result apart again.
 */
export async function assembleInitrd(tree: Tree, kernel: Kernel, options: InitrdOptions): Promise<void> {
  const microcode = options.architecture === "amd64" ? microcodeEntries(tree) : [];
  const common = tree.read(commonInitrdPlace) ?? Buffer.alloc(0);
  const drivers = newcArchive(await kernelEntries(tree, kernel, options)).subarray();
  const hasZstd = readsZstd(tree, kernel, "RD_ZSTD");
  // The head can take only zstd archives apart, so nodes with an older kernel get the whole initrd.
  if (!hasZstd) tree.edit(initrdFeaturesPlace, (text) => text.replace(/^small\n/m, ""));
  const compressed = hasZstd
    ? [common, zstdCompressSync(drivers, { params: { [constants.ZSTD_c_compressionLevel]: 9 } })]
    : [gzipSync(decompressed(common, commonInitrdPlace)), gzipSync(drivers)];
  const parts = [...(microcode.length === 0 ? [] : [newcArchive(microcode).subarray()]), ...compressed];
  tree.write(initrdPlace, alignedArchives(parts));
}

/** Joins archives. The overlay follows them in memory, and the kernel finds an uncompressed archive only at a multiple of four bytes. */
export function alignedArchives(parts: readonly Uint8Array[]): Buffer {
  return Buffer.concat(parts.flatMap((part) => [part, new Uint8Array(-part.length & 3)]));
}

/** Copies the modules to a directory of their own, where the head's kmod can read and index them without following the tree's links. */
async function kernelEntries(tree: Tree, kernel: Kernel, options: InitrdOptions): Promise<CpioEntry[]> {
  using scratch = scratchDirectory(path.join(path.dirname(tree.root), ".initrd-"));
  const stage = new Tree(path.join(scratch.path, "root"));
  mkdirSync(stage.root);
  stage.link("/lib", "usr/lib");
  const directory = `/usr/lib/modules/${kernel.version}`;
  const copy = (from: string, to: string): void => {
    const file = tree.file(from);
    if (file !== undefined) stage.copy(file, to, 0o644);
  };

  const index = readModuleIndex(tree, kernel);
  const listed = tree.text(driverListPlace).split(/\s+/).map(moduleName);
  const candidates = withDependencies(index, [
    ...listed,
    ...standardModules(index, options.architecture),
    ...vendorDrivers(tree, kernel, index),
  ]);
  for (const { file } of candidates) copy(`${kernel.modules}/${file}`, `${directory}/${file}`);
  const declared = await declaredFirmware(stage, directory, candidates, options.signal);

  const required = new Set(withDependencies(index, listed).map(({ name }) => name));
  const lacking = candidates.flatMap(({ name, file }) => {
    const wanted = declared.get(name) ?? [];
    const missing = wanted.filter((each) => firmwareFiles(tree, kernel, each).length === 0);
    return missing.length > 0 && file.includes("/net/")
      ? [{ name, missing, hasNone: missing.length === wanted.length }]
      : [];
  });
  reportFirmware(
    lacking.filter(({ name }) => required.has(name)),
    options,
  );
  // debian-13 installs the firmware of every NIC that it supports. A foreign tree may have none, and many NICs work without theirs.
  const unusable = tree.has(initrdScriptPlace) ? lacking.filter(({ hasNone }) => hasNone) : [];
  const omitted = new Set(unusable.map(({ name }) => name));
  const firmware: Record<string, string[]> = {};
  for (const { name, file, needs } of candidates) {
    if (!required.has(name) && [name, ...needs].some((each) => omitted.has(each))) {
      stage.remove(`${directory}/${file}`);
      continue;
    }
    const files = (declared.get(name) ?? []).flatMap((wanted) => firmwareFiles(tree, kernel, wanted));
    for (const each of files) copy(`${firmwareDirectory(tree)}/${each}`, `/usr/lib/firmware/${each}`);
    if (files.length > 0) firmware[name] = files.map((each) => `/usr/lib/firmware/${each}`);
  }
  stage.write(firmwareListPlace, JSON.stringify(firmware));

  for (const name of ["modules.order", "modules.builtin", "modules.builtin.modinfo"])
    copy(`${kernel.modules}/${name}`, `${directory}/${name}`);
  stage.makeDirectory(directory);
  await kmod("depmod", ["--basedir", stage.root, "--config", "/dev/null", kernel.version], options.signal);
  stage.write(modprobeSettingsPlace, modprobeSettings(tree));
  return ["/etc", "/usr"]
    .flatMap((top) => stage.filesBelow(top))
    .map((file) => ({ kind: "file", path: file, mode: 0o644, content: stage.read(file) ?? Buffer.alloc(0) }));
}

/** Returns the firmware files that each module may request. */
async function declaredFirmware(
  stage: Tree,
  directory: string,
  modules: readonly Module[],
  signal: AbortSignal,
): Promise<Map<string, string[]>> {
  const files = modules.flatMap(({ file }) => stage.file(`${directory}/${file}`) ?? []);
  const output = files.length === 0 ? "" : await kmod("modinfo", ["--null", ...files], signal);
  const declared = new Map<string, string[]>();
  let current: string[] = [];
  for (const field of output.split("\0")) {
    const [, key, value = ""] = /^(filename|firmware)[:=] *(.*)/s.exec(field) ?? [];
    if (key === "filename") declared.set(moduleName(value), (current = []));
    if (key === "firmware") current.push(value);
  }
  return declared;
}

function reportFirmware(
  lacking: readonly { name: string; missing: readonly string[] }[],
  { requireFirmware, log }: InitrdOptions,
): void {
  if (lacking.length === 0) return;
  if (requireFirmware) {
    const lines = lacking.map(
      ({ name, missing }) => `NIC driver ${name} lacks firmware: ${missing.join(" ")}`,
    );
    throw new AppError("invalid", lines.join("\n"), {
      hint: "add the firmware package to packages in image.yaml, or remove the driver from dracut.drivers",
    });
  }
  const names = lacking.map(({ name }) => name).join(", ");
  log.warn(
    {},
    `the image lacks firmware files for these NIC drivers, so some of their NICs may not work: ${names}`,
  );
}

async function kmod(program: string, args: readonly string[], signal: AbortSignal): Promise<string> {
  const result = await execa(program, args, {
    reject: false,
    stdin: "ignore",
    cancelSignal: signal,
    extendEnv: false,
    env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" },
  });
  signal.throwIfAborted();
  if (errnoOf(result.cause) === "ENOENT") throw notInstalled(program, "kmod");
  if (!result.failed) return result.stdout;
  throw new AppError("invalid", `${program} cannot read the image's kernel modules: ${result.stderr}`);
}
