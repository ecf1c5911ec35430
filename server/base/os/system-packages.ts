import { readFileSync } from "node:fs";
import { requirementsFile } from "../../paths.ts";
import { AppError } from "../lib/errors.ts";
import { type Family, readDistribution } from "./distribution.ts";

/** A row of packaging/requirements.txt, which explains the columns. */
export type PackageRow = {
  debianPackage: string;
  kind: string;
  check?: string;
  elPackage?: string;
  use: string;
};

type Table = {
  packages: readonly PackageRow[];
  elNotes: ReadonlyMap<string, string>;
  elPaths: ReadonlyMap<string, string>;
};

let cached: Table | undefined;

/** Returns the table of system packages and files. */
export function packageTable(): Table {
  if (cached !== undefined) return cached;
  const lines = readFileSync(requirementsFile, "utf8").split("\n");
  const rows = (start: RegExp): string[][] =>
    lines.filter((line) => start.test(line)).map((line) => line.split(/ +/));
  cached = {
    packages: rows(/^[a-z]/).map(([debianPackage = "", kind = "", check = "-", elPackage = "-", ...use]) => ({
      debianPackage,
      kind,
      ...(check === "-" ? {} : { check }),
      ...(elPackage === "-" ? {} : { elPackage }),
      use: use.join(" "),
    })),
    elNotes: new Map(
      rows(/^!/).flatMap(([, names = "", ...note]) =>
        names.split(",").map((name) => [name, note.join(" ")] as const),
      ),
    ),
    elPaths: new Map(rows(/^\//).map(([debian = "", el = ""]) => [debian, el])),
  };
  return cached;
}

/** Returns the name that a Debian package has in a family of distributions, or undefined if that family lacks it. */
export function packageName(debianPackage: string, family = readDistribution().family): string | undefined {
  if (family !== "el") return debianPackage;
  return packageTable().packages.find((row) => row.debianPackage === debianPackage)?.elPackage;
}

/** Returns where this machine's distribution has the file that Debian has at `debianPath`. */
export function systemPath(debianPath: string, family = readDistribution().family): string {
  return (family === "el" ? packageTable().elPaths.get(debianPath) : undefined) ?? debianPath;
}

/** Returns the command that installs the equivalents of Debian packages on this machine, or what to do if there are none. */
export function installHint(...debianPackages: readonly string[]): string {
  return installHintFor(readDistribution().family, debianPackages);
}

export function installHintFor(family: Family, debianPackages: readonly string[]): string {
  if (family === "debian") return `apt-get install ${unique(debianPackages).join(" ")}`;
  if (family === "other") return `install what Debian packages as ${unique(debianPackages).join(", ")}`;
  const names = unique(debianPackages.map((each) => packageName(each, family)));
  const lacking = unique(debianPackages.filter((each) => packageName(each, family) === undefined));
  return [
    ...(names.length === 0 ? [] : [`dnf install ${names.join(" ")}`]),
    ...(lacking.length === 0 ? [] : [`Enterprise Linux has no suitable package for ${lacking.join(", ")}`]),
    ...unique(debianPackages.map((each) => packageTable().elNotes.get(each))),
  ].join("; ");
}

/** Returns the command that removes Provision's own package and keeps the data. */
export function removeHint(family = readDistribution().family): string {
  return family === "debian" ? "apt remove provision" : "dnf remove provision";
}

/** Returns the error for a missing program, with the package that provides it. */
export function notInstalled(program: string, debianPackage = program): AppError {
  return new AppError("environment", `${program} is not installed`, { hint: installHint(debianPackage) });
}

function unique(names: readonly (string | undefined)[]): string[] {
  return [...new Set(names)].filter((name) => name !== undefined);
}
