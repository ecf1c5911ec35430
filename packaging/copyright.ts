import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { installationRoot } from "../server/paths.ts";

type PackageFile = { name: string; version: string; license?: string };

/** Returns the package's copyright file: Provision's licence, and those of the npm packages in `directories`. */
export function copyrightText(directories: readonly string[]): string {
  return [
    readFileSync(join(installationRoot, "LICENSE"), "utf8").trim(),
    "mexec, mps, mkill and mpmake are statically linked with the GNU C Library; see /usr/share/common-licenses/LGPL-2.1.\n" +
      "This package also contains the following software. Full licence texts that it refers to, such as Apache-2.0, GPL-2 and GPL-3,\n" +
      "are in /usr/share/common-licenses/Apache-2.0, /usr/share/common-licenses/GPL-2 and /usr/share/common-licenses/GPL-3.",
    ...directories.map(licenceOf),
  ]
    .join(`\n\n${"=".repeat(78)}\n\n`)
    .concat("\n");
}

function licenceOf(directory: string): string {
  const { name, version, license } = JSON.parse(
    readFileSync(join(directory, "package.json"), "utf8"),
  ) as PackageFile;
  const file = readdirSync(directory).find((each) => /^(?:licen[cs]e|copying)/i.test(each));
  const text = file === undefined ? license : readFileSync(join(directory, file), "utf8");
  if (text === undefined) throw new Error(`the npm package ${name} states no licence`);
  return `${name} ${version}\n\n${text.replaceAll("\r\n", "\n").trim()}`;
}
