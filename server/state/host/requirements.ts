import { packageTable } from "../../base/os/system-packages.ts";
import { installation, requirementsFile } from "../../paths.ts";
import {
  hostArchitecture,
  type ImageArchitecture,
  imageArchitectures,
  parseArchitecture,
} from "../model/image-architecture.ts";

const kinds = [
  "base",
  "head",
  "nfs",
  "nat",
  "images",
  "frontend",
  "lab",
  "compiler",
  ...imageArchitectures,
] as const;

/** Setup and doctor ignore packages of these kinds. */
const otherKinds = new Set(["optional", "advice"]);

/** A system package that setup installs. packaging/requirements.txt explains the kinds. */
export type Requirement = {
  debianPackage: string;
  kind: (typeof kinds)[number];
  /** A program name or an absolute path that exists once the package is installed. */
  check?: string;
  use: string;
};

/**
 * Returns the system packages that this installation uses for nodes of the head's architecture and of `others`. A packaged
 * installation needs no compiler for the head's own.
 */
export function readRequirements(others: readonly ImageArchitecture[] = []): readonly Requirement[] {
  return packageTable()
    .packages.filter(({ kind, check }) => (kind === "base" ? check !== undefined : !otherKinds.has(kind)))
    .map(({ debianPackage, kind: kindName, check, use }): Requirement => {
      const kind = kinds.find((each) => each === kindName);
      if (kind === undefined) throw new Error(`${requirementsFile} has an invalid kind: ${kindName}`);
      return { debianPackage, kind, ...(check === undefined ? {} : { check }), use };
    })
    .filter(
      ({ kind }) =>
        parseArchitecture(kind) === undefined ||
        others.some((each) => each === kind && each !== hostArchitecture),
    )
    .filter(({ kind }) => kind !== "compiler" || installation !== "deb");
}
