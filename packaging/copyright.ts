import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { installationRoot } from "../server/paths.ts";

type PackageFile = { name: string; version: string; license?: string };

/** Returns the package's copyright file, and the licence texts of the npm packages in `directories`. */
export function copyrightFiles(directories: readonly string[]): { copyright: string; notices: string } {
  const packages = directories.map(readPackage);
  const copyright = [
    readFileSync(join(installationRoot, "LICENSE"), "utf8").trim(),
    "mexec, mps, mkill, mpmake and mpcc are statically linked with the GNU C Library; see /usr/share/common-licenses/LGPL-2.1.",
    "This package also contains the following software. Its copyright notices and licences are in third-party-notices.gz.",
    packages.map(({ title, license }) => `${title}: ${license}`).join("\n"),
  ];
  return {
    copyright: `${copyright.join("\n\n")}\n`,
    notices: packages.map(({ title, text }) => `${"=".repeat(78)}\n${title}\n\n${text}\n\n`).join(""),
  };
}

function readPackage(directory: string): { title: string; license: string; text: string } {
  const { name, version, license } = JSON.parse(
    readFileSync(join(directory, "package.json"), "utf8"),
  ) as PackageFile;
  const file = readdirSync(directory).find((each) => /^(?:licen[cs]e|copying)/i.test(each));
  const text = file === undefined ? license : readFileSync(join(directory, file), "utf8").trim();
  if (text === undefined) throw new Error(`the npm package ${name} states no licence`);
  return { title: `${name} ${version}`, license: license ?? "see its notice", text };
}
