import { lstatSync } from "node:fs";
import path from "node:path";
import { AppError, type ValidationError } from "../../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { type ImageVersion, referenceOf } from "../../../state/model/image.ts";
import { type ImageDefinition, systemdInit } from "../definition.ts";
import { distributionOf, type Family } from "../distribution.ts";
import { Tree } from "../foreign-tree.ts";
import { rootModules, vendorDrivers } from "../initrd/initrd-modules.ts";
import { commonInitrdPlace, initrdPlace } from "../initrd/initrd.ts";
import { readModuleIndex } from "../initrd/module-index.ts";
import { initrdRelease } from "../initrd/small-initrd.ts";
import {
  bootableKernel,
  type Kernel,
  kernelArchitecture,
  kernelsOf,
  moduleFiles,
  presentModules,
  releaseOf,
} from "../initrd/kernel.ts";
import { findLibrary } from "./lend.ts";
import { elfArchitecture } from "../node-binary.ts";

/** Node.js 26 needs this version of the GNU C library. */
const oldestGlibc = 28;

/** The name of a package in each family. */
type Packages = Readonly<Record<Exclude<Family, "other">, string>>;

const everywhere = (name: string): Packages => ({ debian: name, ubuntu: name, rpm: name });

type Check = {
  tree: Tree;
  architecture: ImageArchitecture;
  /** Records a problem, with the package that solves it. */
  report: (place: string, message: string, packages?: Packages) => void;
};

/** Returns the path of systemd in a tree with or without a merged /usr, or undefined if it is not installed. */
export function systemdOf(tree: Tree): string | undefined {
  return [systemdInit, "/lib/systemd/systemd"].find((place) => tree.has(place));
}

/** Returns everything that would keep a node from booting a tree that `definition` prepares. */
export function treeErrors(
  tree: Tree,
  { dracut }: Pick<ImageDefinition, "dracut">,
  architecture: ImageArchitecture,
): ValidationError[] {
  const { check, problems: errors } = startCheck(tree, architecture);
  // Other definitions bring a kernel and an init of their own.
  if (dracut !== undefined) {
    checkKernel(check, true);
    checkSystemd(check);
  }
  checkPrograms(check);
  for (const [library, packages] of dracut === undefined ? nodeLibraries : [])
    if (findLibrary(tree, library) === undefined)
      check.report(library, "the agent needs this library", packages);
  return errors;
}

function startCheck(
  tree: Tree,
  architecture: ImageArchitecture,
): { check: Check; problems: ValidationError[] } {
  const { family } = distributionOf(tree);
  const errors: ValidationError[] = [];
  const report: Check["report"] = (place, message, packages) => {
    const advice = packages === undefined ? "" : `; install ${packageText(packages, family)}`;
    errors.push({ path: [place], message: message + advice });
  };
  return { check: { tree, architecture, report }, problems: errors };
}

/** @throws AppError "invalid" unless the kernel, its modules and the initrd of a tree belong together and can reach the root */
export function checkBootFiles(tree: Tree, architecture: ImageArchitecture, subject: string): void {
  const { check, problems: errors } = startCheck(tree, architecture);
  checkKernel(check, tree.has(commonInitrdPlace));
  if (errors.length === 0) return;
  throw new AppError("invalid", `a node cannot boot ${subject}`, {
    errors,
    hint: "fix these problems in the image's definition or source, and create the version again",
  });
}

/** Checks a version that an earlier release or another head may have made, unless it has an initrd of its own. */
export function checkStoredKernel(image: ImageVersion): void {
  const tree = new Tree(image.root);
  if (tree.has(commonInitrdPlace)) checkBootFiles(tree, image.architecture, referenceOf(image));
}

/** @throws AppError "invalid" with all of `treeErrors` */
export function checkTree(
  tree: Tree,
  definition: Pick<ImageDefinition, "dracut">,
  architecture: ImageArchitecture,
): void {
  const errors = treeErrors(tree, definition, architecture);
  if (errors.length === 0) return;
  const system = distributionOf(tree).name;
  throw new AppError("invalid", `a node cannot boot this root file system (operating system: ${system})`, {
    errors,
    hint: "fix these problems in the source, then try again",
  });
}

const nodeLibraries: readonly (readonly [string, Packages])[] = [
  ["libstdc++.so.6", { debian: "libstdc++6", ubuntu: "libstdc++6", rpm: "libstdc++" }],
  ["libatomic.so.1", { debian: "libatomic1", ubuntu: "libatomic1", rpm: "libatomic" }],
];

function packageText(packages: Packages, family: Family): string {
  if (family !== "other") return packages[family];
  if (new Set(Object.values(packages)).size === 1) return packages.debian;
  return `${packages.debian} (Debian), ${packages.ubuntu} (Ubuntu) or ${packages.rpm} (Enterprise Linux)`;
}

/** With `getsInitrd`, the head builds the initrd from the tree's modules. */
function checkKernel(check: Check, getsInitrd: boolean): void {
  const { tree, architecture, report } = check;
  const [kernel] = kernelsOf(tree);
  if (kernel === undefined) {
    return report("/lib/modules", "no kernel found", {
      debian: `linux-image-${architecture}`,
      ubuntu: "linux-image-generic",
      rpm: "kernel-core and kernel-modules",
    });
  }
  const { version, file } = kernel;
  if (file === undefined) {
    const image = `linux-image-${version}`;
    report("/boot", `no vmlinuz found for kernel ${version}`, { ...everywhere(image), rpm: "kernel-core" });
  } else {
    const bytes = bootableKernel(tree, file);
    const [found, release = version] = [kernelArchitecture(bytes), releaseOf(bytes)];
    if (found === undefined) report(file, `this is not a Linux kernel for ${architecture}`);
    else if (found !== architecture) report(file, wrongArchitecture(found, architecture));
    if (release !== version)
      report(file, `this is the kernel ${release}, but the modules are for ${version}`);
  }
  if (getsInitrd) checkModules(check, kernel);
  else checkOwnInitrd(check, kernel);
  const nicDrivers = tree.text(`${kernel.modules}/modules.order`).split("\n").filter(isNicDriver);
  if (nicDrivers.length > 0 && !hasNicDriver(tree, kernel))
    report(kernel.modules, "all NIC drivers of the kernel have been removed");
}

export const isNicDriver = (file: string): boolean =>
  /\/drivers\/net\/(?:ethernet\/|usb\/|hyperv\/|vmxnet3\/|virtio|xen-netfront)/.test(file);

/** Returns true if the kernel has a driver for a wired NIC, built in or as a module. */
export function hasNicDriver(tree: Tree, kernel: Kernel): boolean {
  const { modules } = kernel;
  return (
    [...tree.text(`${modules}/modules.builtin`).split("\n"), ...moduleFiles(tree, modules)].some(
      isNicDriver,
    ) || vendorDrivers(tree, kernel, readModuleIndex(tree, kernel)).length > 0
  );
}

function checkOwnInitrd({ tree, report }: Check, { version }: Kernel): void {
  const release = initrdRelease(tree.read(initrdPlace) ?? Buffer.alloc(0)) ?? version;
  if (release !== version)
    report(initrdPlace, `its modules are for the kernel ${release}, not for ${version}`);
}

function checkModules({ tree, architecture, report }: Check, kernel: Kernel): void {
  const present = presentModules(tree, kernel);
  for (const name of rootModules.filter((each) => !present.has(each))) {
    report(kernel.modules, `the kernel has no module ${name}, which is needed to mount the root`, {
      debian: `linux-image-${architecture}`,
      ubuntu: `linux-modules-${kernel.version}`,
      rpm: name === "squashfs" ? "kernel-modules" : "kernel-modules-core (kernel-core before 9.2)",
    });
  }
}

function checkSystemd({ tree, report }: Check): void {
  if (systemdOf(tree) === undefined) report(systemdInit, "systemd is not installed", everywhere("systemd"));
  if (!tree.has("/usr/bin/udevadm") && !tree.has("/bin/udevadm") && !tree.has("/sbin/udevadm")) {
    report("/usr/bin/udevadm", "systemd's device manager is not installed", {
      ...everywhere("udev"),
      rpm: "systemd-udev",
    });
  }
}

function checkPrograms({ tree, architecture, report }: Check): void {
  const shell = tree.file("/bin/sh");
  if (shell === undefined) report("/bin/sh", "no shell found", { ...everywhere("dash"), rpm: "bash" });
  else {
    const found = elfArchitecture(tree.readStart("/bin/sh", 64));
    if (found !== architecture) report("/bin/sh", wrongArchitecture(found, architecture));
    const { uid } = lstatSync(shell);
    // The tree is in a directory of the importing user, who is root except in tests.
    if (uid !== lstatSync(path.dirname(tree.root)).uid)
      report(
        "/bin/sh",
        `belongs to UID ${uid}, expected root; export the source as root, with its numeric owners`,
      );
  }
  const libc = findLibrary(tree, "libc.so.6");
  if (libc === undefined) {
    report("libc.so.6", "the GNU C library is not installed; systems with musl are not supported");
    return;
  }
  const minor = Math.max(
    0,
    ...[...tree.text(libc).matchAll(/\0GLIBC_2\.(\d+)/g)].map(([, each]) => Number(each)),
  );
  if (minor >= oldestGlibc) return;
  report(
    libc,
    `glibc 2.${minor} is too old; 2.${oldestGlibc} or later is required, as in Enterprise Linux 8, Debian 10 and Ubuntu 20.04`,
  );
}

function wrongArchitecture(found: ImageArchitecture | undefined, expected: ImageArchitecture): string {
  return found === undefined
    ? `this is not a program for ${expected}`
    : `built for ${found}, expected ${expected}; add --architecture ${found}`;
}
