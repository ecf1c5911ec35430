// An image has one kernel, so its list of packages may have only one. A package manager installs them all, in an order of its own.
import { type ImageVersion, newestFirst } from "../../../state/model/image.ts";
import { providedPackages } from "../packages.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";
import { packageNameOf } from "./package-names.ts";

/** `variant` is the flavor or the release, which all packages of one kernel share. Headers and modules depend on their kernel. */
type KernelPackage = { variant: string; isKernel: boolean };

const debNames = [
  /^linux-(?:image(?:-unsigned)?-(?!extra-)|(?<part>headers-|image-extra-|modules(?:-extra)?-(?=\d)))(?<variant>.+?)(?:-unsigned)?$/,
  // These are Ubuntu's metapackages.
  /^linux-(?<variant>(?:generic|virtual|lowlatency|realtime|kvm|oem|nvidia|raspi|aws|azure|gcp|oracle)(?:-.+)?)$/,
];

const rpmName =
  /^kernel(?<flavor>(?:-(?:\d+k|rt|debug|ml|lt|uek))*)(?:-core|(?<part>-modules(?:-[a-z]+)?|-devel-matched))?(?:-(?<version>\d.*))?$/;

/** These packages have names like a kernel's, but install none. */
const otherNames = /-(?:dbg|dbgsym|common|common-rt)$|^linux-.*-(?:tools|headers)(?:-|$)/;

function withoutArchitecture(entry: string): string {
  return packageNameOf(entry).replace(/:[a-z]\w*$|\.(?:x86_64|aarch64)$/, "");
}

function kernelPackageOf(entry: string): KernelPackage | undefined {
  const name = withoutArchitecture(entry);
  if (otherNames.test(name)) return undefined;
  const groups = [...debNames, rpmName].map((pattern) => pattern.exec(name)?.groups).find(Boolean);
  if (groups === undefined) return undefined;
  const { flavor = "", version = "", variant = `${flavor} ${version}`, part } = groups;
  return { variant, isKernel: part === undefined };
}

/** Returns true for a package that installs a kernel, itself or as a dependency. */
export function isKernelPackage(entry: string): boolean {
  return kernelPackageOf(entry) !== undefined;
}

/** Returns true if a list asks for a kernel, and not only for a kernel's headers or modules. */
export function namesKernel(entries: readonly string[]): boolean {
  return entries.some((entry) => kernelPackageOf(entry)?.isKernel === true);
}

/** Returns the entries of `earlier` that belong to another kernel than the one that `later` asks for. */
export function replacedKernels(earlier: readonly string[], later: readonly string[]): string[] {
  if (!namesKernel(later)) return [];
  const wanted = later.flatMap((entry) => kernelPackageOf(entry) ?? []);
  return earlier.filter((entry) => {
    const own = kernelPackageOf(entry);
    return own !== undefined && wanted.every(({ variant }) => variant !== own.variant);
  });
}

/** Returns the entries of a version's list that the kernel which was added last has removed. */
export function purgedKernels(entries: readonly string[], previous: ImageVersion, store: string): string[] {
  const listed = entries.filter(isKernelPackage);
  if (listed.length < 2) return [];
  const image = firstToList(listed, previous, store);
  const provided = providedPackages(image.root);
  const installed = Object.entries(manifestOf(image)?.packages ?? {});
  const isInstalled = (entry: string): boolean => {
    // An entry for dnf can end with a version, a release and an architecture.
    const wanted = withoutArchitecture(entry);
    const isWanted = ([name, version]: [string, string]): boolean =>
      wanted === name || (wanted.startsWith(`${name}-`) && `${name}-${version}`.startsWith(wanted));
    return provided.has(wanted) || installed.some(isWanted);
  };
  return listed.some(isInstalled) ? listed.filter((entry) => !isInstalled(entry)) : [];
}

/** Returns the version whose build added the last of these entries. A later build of the same list may have brought another kernel back. */
function firstToList(entries: readonly string[], previous: ImageVersion, store: string): ImageVersion {
  const older = createImageCatalog(store)
    .list()
    .filter(({ name, architecture }) => name === previous.name && architecture === previous.architecture)
    .filter((image) => newestFirst(previous, image) < 0)
    .toSorted(newestFirst);
  const before = older.findIndex((image) =>
    entries.some((entry) => manifestOf(image)?.additions?.packages.includes(entry) !== true),
  );
  // If the earlier versions have been removed, only the installed kernel is known.
  return before < 1 ? previous : (older[before - 1] ?? previous);
}
