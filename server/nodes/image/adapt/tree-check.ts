import { lstatSync } from "node:fs";
import path from "node:path";
import { AppError, type ValidationError } from "../../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { type ImageDefinition, systemdInit } from "../definition.ts";
import { distributionOf, type Family } from "../distribution.ts";
import type { Tree } from "../foreign-tree.ts";
import { rootModules } from "../initrd/initrd-modules.ts";
import {
  bootableKernel,
  type Kernel,
  kernelArchitecture,
  kernelsOf,
  presentModules,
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
export function treeProblems(
  tree: Tree,
  { dracut }: Pick<ImageDefinition, "dracut">,
  architecture: ImageArchitecture,
): ValidationError[] {
  const { family } = distributionOf(tree);
  const problems: ValidationError[] = [];
  const report: Check["report"] = (place, message, packages) => {
    const advice = packages === undefined ? "" : `; install ${packageText(packages, family)}`;
    problems.push({ path: [place], message: message + advice });
  };
  const check = { tree, architecture, report };
  // Other definitions bring a kernel and an init of their own.
  if (dracut !== undefined) {
    checkKernel(check);
    checkSystemd(check);
  }
  checkPrograms(check);
  for (const [library, packages] of dracut === undefined ? nodeLibraries : [])
    if (findLibrary(tree, library) === undefined) report(library, "the agent needs this library", packages);
  return problems;
}

/** @throws AppError "invalid" with all of `treeProblems` */
export function checkTree(
  tree: Tree,
  definition: Pick<ImageDefinition, "dracut">,
  architecture: ImageArchitecture,
): void {
  const faults = treeProblems(tree, definition, architecture);
  if (faults.length === 0) return;
  const system = distributionOf(tree).name;
  throw new AppError("invalid", `a node cannot boot this root file system (operating system: ${system})`, {
    faults,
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

function checkKernel(check: Check): void {
  const { tree, architecture, report } = check;
  const kernels = kernelsOf(tree);
  const packages = {
    debian: `linux-image-${architecture}`,
    ubuntu: "linux-image-generic",
    rpm: "kernel-core and kernel-modules",
  };
  if (kernels.length === 0) report("/lib/modules", "no kernel found", packages);
  if (kernels.length > 1) {
    const versions = kernels.map(({ version }) => version).join(", ");
    report("/lib/modules", `expected one kernel, found ${kernels.length} (${versions}); remove all but one`);
  }
  for (const kernel of kernels) {
    const { version, file } = kernel;
    if (file === undefined) {
      const image = `linux-image-${version}`;
      report("/boot", `no vmlinuz found for kernel ${version}`, { ...everywhere(image), rpm: "kernel-core" });
    } else {
      const found = kernelArchitecture(bootableKernel(tree, file));
      if (found === undefined) report(file, `this is not a Linux kernel for ${architecture}`);
      else if (found !== architecture) report(file, wrongArchitecture(found, architecture));
    }
    checkModules(check, kernel);
  }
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
