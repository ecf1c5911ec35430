import path from "node:path";
import type { DerivedDefinition } from "./derived-definition.ts";
import { isKernelPackage, replacedKernels } from "./kernel-packages.ts";
import { readPackageHeader } from "./package-header.ts";
import { packageFileFormat, packageNameOf } from "./package-names.ts";
import type { Manifest } from "../manifest.ts";

/** Returns the packages of the definition itself. Those of --package follow them in its list. */
export function ownPackages({ packages }: DerivedDefinition, additions: Manifest["additions"]): string[] {
  return packages.slice(0, packages.length - (additions?.packages.length ?? 0));
}

/**
 * Returns the entries that a build passes to the package manager. A kernel from --package replaces that of the definition.
 * `extended` is the image's last version, if the build starts from a copy of that.
 */
export async function packagesToInstall(
  definition: DerivedDefinition,
  additions: Manifest["additions"],
  extended: Manifest | undefined,
  onNote: ((note: string) => void) | undefined,
): Promise<readonly string[]> {
  if (additions === undefined) return definition.packages;
  const own = ownPackages(definition, additions);
  const names = new Map<string, string>();
  for (const entry of own) names.set(entry, await definedName(entry, definition));
  const nameOf = (entry: string): string => names.get(entry) ?? packageNameOf(entry);

  const replaced = own.filter((entry) => replacedKernels([nameOf(entry)], additions.packages).length > 0);
  if (replaced.length > 0)
    onNote?.(`the kernel from --package replaces these packages of the definition: ${replaced.join(", ")}`);
  const wanted = definition.packages.filter(
    (entry) => !replaced.includes(entry) || additions.packages.includes(entry),
  );
  if (extended === undefined) return wanted;

  // Earlier entries are repeated so that their versions hold. A kernel would be upgraded by that, and a removed package would return.
  const earlier = new Set([...own, ...(extended.additions?.packages ?? [])]);
  const isRepeated = (name: string): boolean =>
    Object.hasOwn(extended.packages, name) && !isKernelPackage(name);
  return wanted.filter((entry) => !earlier.has(entry) || isRepeated(nameOf(entry)));
}

/** An entry of a definition can be a file in its directory. */
async function definedName(entry: string, { directory = "" }: DerivedDefinition): Promise<string> {
  const format = packageFileFormat(entry);
  if (format === undefined) return packageNameOf(entry);
  return (await readPackageHeader(path.resolve(directory, entry), format))?.name ?? entry;
}
