import { readFileSync } from "node:fs";
import {
  hostArchitecture,
  type ImageArchitecture,
  imageArchitectures,
  parseArchitecture,
} from "../model/image-architecture.ts";
import { installation, requirementsFile } from "../../paths.ts";

const kinds = ["head", "nfs", "nat", "images", "frontend", "lab", "compiler", ...imageArchitectures] as const;

/** A system package that Provision uses. packaging/requirements.txt explains the kinds. */
export type Requirement = {
  debianPackage: string;
  kind: (typeof kinds)[number];
  /** A program name or an absolute path that exists once the package is installed. */
  check?: string;
  use: string;
};

/**
 * Returns the system packages that this installation uses for nodes of the head's architecture and of `others`. The Debian
 * package needs no compiler for the head's own.
 */
export function readRequirements(others: readonly ImageArchitecture[] = []): readonly Requirement[] {
  return readFileSync(requirementsFile, "utf8")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map(parseRequirement)
    .filter(
      ({ kind }) =>
        parseArchitecture(kind) === undefined ||
        others.some((each) => each === kind && each !== hostArchitecture),
    )
    .filter(({ kind }) => kind !== "compiler" || installation !== "deb");
}

function parseRequirement(line: string): Requirement {
  const [debianPackage = "", kindName, check = "-", ...use] = line.split(/ +/);
  const kind = kinds.find((each) => each === kindName);
  if (kind === undefined) throw new Error(`${requirementsFile} has an invalid line: ${line}`);
  return { debianPackage, kind, ...(check === "-" ? {} : { check }), use: use.join(" ") };
}
