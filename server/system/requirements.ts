import { readFileSync } from "node:fs";
import { installation, requirementsFile } from "../paths.ts";

const kinds = ["head", "nfs", "nat", "images", "frontend", "lab", "compiler"] as const;

/** A system package that Provision uses. packaging/requirements.txt explains the kinds. */
export type Requirement = {
  debianPackage: string;
  kind: (typeof kinds)[number];
  /** A program name or an absolute path that exists once the package is installed. */
  check?: string;
  use: string;
};

/** Returns the system packages that this installation uses. The Debian package needs no compiler. */
export function readRequirements(): readonly Requirement[] {
  return readFileSync(requirementsFile, "utf8")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map(parseRequirement)
    .filter(({ kind }) => kind !== "compiler" || installation !== "deb");
}

function parseRequirement(line: string): Requirement {
  const [debianPackage = "", kindName, check = "-", ...use] = line.split(/ +/);
  const kind = kinds.find((each) => each === kindName);
  if (kind === undefined) throw new Error(`${requirementsFile} has an invalid line: ${line}`);
  return { debianPackage, kind, ...(check === "-" ? {} : { check }), use: use.join(" ") };
}
