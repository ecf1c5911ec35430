import { distributionOf } from "../image/distribution.ts";
import { resolveInside, Tree } from "../image/foreign-tree.ts";
import { packageFormatOf } from "../image/packages.ts";
import { manifestOf } from "../image/versions.ts";
import { architectureNames, type ImageArchitecture } from "../model/image-architecture.ts";
import type { ImageVersion } from "../model/image.ts";

export type SlurmImageRoot = Pick<ImageVersion, "root" | "architecture">;

/** The parts of Slurm that a node's image needs. The head runs the controller and the commands from that image too. */
const programs = {
  munge: "/usr/sbin/munged",
  commands: "/usr/bin/scontrol",
  controller: "/usr/sbin/slurmctld",
  node: "/usr/sbin/slurmd",
} as const;

type Part = keyof typeof programs;

const parts = Object.keys(programs) as Part[];

/** The package of each part. SchedMD's RPMs have the same names as EPEL's. */
const packagings = {
  debian: { munge: "munge", commands: "slurm-client", controller: "slurmctld", node: "slurmd" },
  schedmdDeb: {
    munge: "munge",
    commands: "slurm-smd-client",
    controller: "slurm-smd-slurmctld",
    node: "slurm-smd-slurmd",
  },
  rpm: { munge: "munge", commands: "slurm", controller: "slurm-slurmctld", node: "slurm-slurmd" },
  openhpc: {
    munge: "munge",
    commands: "slurm-ohpc",
    controller: "slurm-slurmctld-ohpc",
    node: "slurm-slurmd-ohpc",
  },
} as const satisfies Record<string, Record<Part, string>>;

/** This package adds EPEL, which has Slurm for Enterprise Linux. images/packages/dnf.sh enables CRB with it. */
const epel = "epel-release";

/** Returns true if an image has all of Slurm's programs, wherever they came from. */
export function hasSlurm({ root }: ImageVersion): boolean {
  return missingParts(root).length === 0;
}

/** Returns the packages that complete Slurm in an image. An image that does not exist yet is built on debian-13. */
export function missingSlurmPackages(image: ImageVersion | undefined): string[] {
  if (image === undefined) return Object.values(packagings.debian);
  const missing = missingParts(image.root);
  const installed = Object.keys(manifestOf(image)?.packages ?? {});
  const packaging = packagingOf(image.root, installed);
  // An image that has a part of Slurm already has a repository for the rest.
  const needsEpel =
    packaging === packagings.rpm &&
    missing.includes("commands") &&
    !installed.includes(epel) &&
    distributionOf(new Tree(image.root)).ids.includes("rhel");
  return [...(needsEpel ? [epel] : []), ...missing.map((part) => packaging[part])];
}

/** Returns those of the packages added to an image that are there for Slurm. EPEL stays if another package may come from it. */
export function slurmPackagesAmong(added: readonly string[]): string[] {
  const known = new Set<string>(Object.values(packagings).flatMap((each) => Object.values(each)));
  const found = added.filter((name) => known.has(name));
  const isOnlyForSlurm = found.length > 0 && added.every((name) => name === epel || known.has(name));
  return isOnlyForSlurm ? [...added] : found;
}

/** Returns the version of the controller's package, or an empty string if Slurm was installed without one. */
export function slurmVersionOf(image: ImageVersion): string {
  const installed = manifestOf(image)?.packages ?? {};
  return Object.values(packagings).flatMap(({ controller }) => installed[controller] ?? [])[0] ?? "";
}

/** Debian and Ubuntu name their directory after the triplet, and Enterprise Linux has lib64. */
export function libraryDirectories(architecture: ImageArchitecture): string[] {
  const { triplet } = architectureNames[architecture];
  return [`/usr/lib/${triplet}`, `/lib/${triplet}`, "/usr/lib64", "/usr/lib"];
}

export function pluginDirectories(architecture: ImageArchitecture): string[] {
  return libraryDirectories(architecture).flatMap((each) => [`${each}/slurm-wlm`, `${each}/slurm`]);
}

function missingParts(root: string): Part[] {
  return parts.filter((part) => resolveInside(root, programs[part]) === undefined);
}

function packagingOf(root: string, installed: readonly string[]): Readonly<Record<Part, string>> {
  if (packageFormatOf(root) !== "rpm")
    return installed.includes("slurm-smd") ? packagings.schedmdDeb : packagings.debian;
  const isOpenHpc =
    installed.includes("slurm-ohpc") || (installed.includes("ohpc-release") && !installed.includes("slurm"));
  return isOpenHpc ? packagings.openhpc : packagings.rpm;
}
