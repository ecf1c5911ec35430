import path from "node:path";
import { naturalOrder } from "../../../../common/natural-order.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { decompressed } from "./compression.ts";
import type { Tree } from "../foreign-tree.ts";

/** A kernel that is installed in a tree. Paths are absolute in the tree. */
export type Kernel = {
  version: string;
  /** The directory of its modules. */
  modules: string;
  /** The kernel itself, or undefined if only its modules are installed. */
  file: string | undefined;
};

/** Every finished image has its kernel here, where the head serves it from. */
export const kernelPlace = "/boot/vmlinuz";

/** Returns the directories in /lib/modules. Removed kernels, header packages and vendors' drivers leave some without a kernel. */
export function moduleDirectories(tree: Tree): string[] {
  const parent = tree.has("/usr/lib/modules") ? "/usr/lib/modules" : "/lib/modules";
  return tree.list(parent).map((version) => `${parent}/${version}`);
}

/** Returns the directory of one kernel's modules, which need not exist. */
export function modulesOf(tree: Tree, version: string): string {
  return moduleDirectories(tree).find((each) => path.basename(each) === version) ?? "/lib/modules/none";
}

/** Returns the kernels of a tree, the newest first. A directory of modules counts only if no kernel has its vmlinuz. */
export function kernelsOf(tree: Tree): Kernel[] {
  const all = moduleDirectories(tree).map((modules): Kernel => {
    const version = path.basename(modules);
    const places = [`/boot/vmlinuz-${version}`, `${modules}/vmlinuz`, `/boot/Image-${version}`];
    return { version, modules, file: places.find((place) => tree.file(place) !== undefined) };
  });
  const installed = all.filter(({ file }) => file !== undefined);
  if (installed.length > 0) return installed.toSorted(newerKernelFirst);
  const file = tree.file(kernelPlace) === undefined ? undefined : kernelPlace;
  const release = all.length > 1 && file !== undefined ? releaseOf(bootableKernel(tree, file)) : undefined;
  const tests: ((kernel: Kernel) => boolean)[] = [
    ({ version }) => all.length === 1 || version === release,
    ({ modules }) => tree.has(`${modules}/modules.builtin`),
    ({ modules }) => moduleFiles(tree, `${modules}/kernel`).length > 0,
  ];
  const found = tests.map((test) => all.find(test)).find((kernel) => kernel !== undefined);
  return found === undefined ? [] : [{ ...found, file }];
}

/** Among kernels of one release, the standard one has the shortest name, without a flavor such as cloud, rt or debug. */
function newerKernelFirst({ version: left }: Kernel, { version: right }: Kernel): number {
  // The second pattern finds a distribution's rebuild of a release, as in +deb13+1 and .el9_7.0.1.
  const differences = [/^[\d.-]*\d/, /(?<=\+deb|\.el)[\d._+]*\d/].flatMap((pattern) => {
    const [ours, theirs] = [left, right].map((version) => pattern.exec(version)?.[0].split(/\D/).map(Number));
    return [0, 1, 2, 3, 4, 5].map((index) => (theirs?.[index] ?? 0) - (ours?.[index] ?? 0));
  });
  return differences.find((each) => each !== 0) ?? (left.length - right.length || naturalOrder(right, left));
}

/** Returns the release that a kernel from `bootableKernel` reports in uname(2), or undefined if its file does not show it. */
export function releaseOf(bytes: Buffer): string | undefined {
  // An x86 kernel is compressed, but its header points at the text (Documentation/arch/x86/boot.rst of Linux).
  const isX86 = kernelArchitecture(bytes) === "amd64";
  const banner = "Linux version ";
  const at = isX86 ? bytes.readUInt16LE(0x20e) + 0x200 : bytes.indexOf(banner) + banner.length;
  return /^(\d+\.\d+[!-~]*) \(/.exec(bytes.toString("latin1", at, at + 80))?.[1];
}

/** Removes all kernels but the newest, and returns their versions. The drivers that only they have stay, so that a note can name them. */
export function removeOlderKernels(tree: Tree): string[] {
  const [newest, ...older] = kernelsOf(tree);
  if (newest === undefined) return [];
  // On Enterprise Linux, the newest kernel links to the modules that vendors have built for an older one.
  const hasLinks = tree.list(`${newest.modules}/weak-updates`).length > 0;
  const replaced = new Set(hasLinks ? [] : addedModules(tree, newest.modules).map(moduleName));
  for (const { version, modules, file = "" } of older) {
    const kept = new Set(addedModules(tree, modules).filter((each) => !replaced.has(moduleName(each))));
    const unused = kept.size === 0 ? [modules] : tree.filesBelow(modules).filter((each) => !kept.has(each));
    for (const place of [...unused, file, `/boot/config-${version}`]) tree.remove(place);
  }
  return older.map(({ version }) => version);
}

/** Returns the paths of the modules in a directory of /lib/modules that did not come with its kernel. */
export function addedModules(tree: Tree, modules: string): string[] {
  // A kernel lists its own modules in this file. Without it, only their directory tells.
  const order = tree.read(`${modules}/modules.order`)?.toString().split("\n").map(moduleName);
  const [own, isKernel] = [new Set(order), tree.has(`${modules}/modules.builtin`)];
  const isOwn = (file: string): boolean =>
    file.startsWith(`${modules}/kernel/`) && (order === undefined ? isKernel : own.has(moduleName(file)));
  return moduleFiles(tree, modules).filter((file) => !isOwn(file) && tree.has(file));
}

/** @throws AppError unless the tree has exactly one kernel */
export function onlyKernel(tree: Tree): Kernel {
  const kernels = kernelsOf(tree);
  const [kernel] = kernels;
  if (kernel !== undefined && kernels.length === 1) return kernel;
  const names = kernels.length === 0 ? "" : `: ${kernels.map(({ version }) => version).join(", ")}`;
  throw new AppError(
    "invalid",
    `expected exactly one kernel in the image's /usr/lib/modules, found ${kernels.length}${names}`,
    { hint: "name one kernel with --package or in the definition; --remove-package leaves out an added one" },
  );
}

/** Returns the paths of the modules below a directory. */
export function moduleFiles(tree: Tree, directory: string): string[] {
  return tree.filesBelow(directory).filter((file) => /\.ko(?:\.(?:gz|xz|zst))?$/.test(file));
}

/** Returns the name of a module as the kernel spells it, given its name or its file. */
export function moduleName(text: string): string {
  return path
    .basename(text)
    .replace(/\.ko(?:\.\w+)?$/, "")
    .replaceAll("-", "_");
}

/** Returns the names of the drivers that are built into the kernel. */
export function builtInModules(tree: Tree, { modules }: Pick<Kernel, "modules">): Set<string> {
  return new Set(tree.text(`${modules}/modules.builtin`).split("\n").filter(Boolean).map(moduleName));
}

/** Returns the names of the kernel's modules, both built-in and loadable. */
export function presentModules(tree: Tree, kernel: Pick<Kernel, "modules">): Set<string> {
  return builtInModules(tree, kernel).union(new Set(moduleFiles(tree, kernel.modules).map(moduleName)));
}

/** Returns whether the kernel was built with an option such as `RD_ZSTD`, or undefined if the tree lacks its configuration. */
export function kernelHas(tree: Tree, { version, modules }: Kernel, option: string): boolean | undefined {
  const config = tree.text(`/boot/config-${version}`) || tree.text(`${modules}/config`);
  return config === "" ? undefined : new RegExp(`^CONFIG_${option}=[ym]$`, "m").test(config);
}

/** Returns true if the kernel can read zstd in an initrd or a squashfs. Distributions enabled both by Linux 5.10. */
export function readsZstd(tree: Tree, kernel: Kernel, option: "RD_ZSTD" | "SQUASHFS_ZSTD"): boolean {
  const [major = 0, minor = 0] = kernel.version.split(/\D/).map(Number);
  return kernelHas(tree, kernel, option) ?? (major > 5 || (major === 5 && minor >= 10));
}

/** Returns the kernel as loaders need it. Distributions compress the arm64 kernel as a whole, which iPXE cannot start. */
export function bootableKernel(tree: Tree, file: string): Buffer {
  const bytes = decompressed(tree.read(file) ?? Buffer.alloc(0), file);
  return innerKernel(bytes, file) ?? bytes;
}

/**
 * Returns the arm64 kernel inside one that decompresses itself (CONFIG_EFI_ZBOOT), because kexec can load only the inner one.
 * The header is described in drivers/firmware/efi/libstub/zboot-header.S of Linux.
 */
function innerKernel(bytes: Buffer, file: string): Buffer | undefined {
  if (bytes.length < 0x40 || bytes.toString("latin1", 4, 8) !== "zimg") return undefined;
  const offset = bytes.readUInt32LE(8);
  let inner: Buffer;
  try {
    inner = decompressed(bytes.subarray(offset, offset + bytes.readUInt32LE(12)), file);
  } catch {
    // The outer kernel still boots through the firmware.
    return undefined;
  }
  // Loaders on UEFI need the PE header too.
  return inner.toString("latin1", 0, 2) === "MZ" && kernelArchitecture(inner) === "arm64" ? inner : undefined;
}

/** Returns the architecture of a kernel from `bootableKernel`, or undefined if it is in no known format. */
export function kernelArchitecture(bytes: Buffer): ImageArchitecture | undefined {
  const text = (offset: number): string => bytes.toString("latin1", offset, offset + 4);
  // The magic numbers are from Documentation/arch/x86/boot.rst and Documentation/arch/arm64/booting.rst of Linux.
  if (text(0x202) === "HdrS") return "amd64";
  if (text(0x38) === "ARMd") return "arm64";
  // A kernel that decompresses itself under UEFI has only the header of a PE file.
  const header = bytes.length >= 0x40 && text(0).startsWith("MZ") ? bytes.readUInt32LE(0x3c) : 0;
  return bytes.toString("hex", header, header + 6) === "5045000064aa" ? "arm64" : undefined;
}

/** Moves the kernel to `kernelPlace`, and removes the initrds that the distribution has built for it. */
export function installKernel(tree: Tree, { version, file }: Kernel): void {
  if (file === undefined) throw new AppError("invalid", `the image has no vmlinuz for the kernel ${version}`);
  tree.write(kernelPlace, bootableKernel(tree, file));
  const unused = /^(?:vmlinuz[-.]|Image-|System\.map-|initrd\.img[-.]|initramfs-)/;
  for (const name of tree.list("/boot")) if (unused.test(name)) tree.remove(`/boot/${name}`);
  for (const link of ["/vmlinuz", "/vmlinuz.old", "/initrd.img", "/initrd.img.old"]) tree.remove(link);
}
