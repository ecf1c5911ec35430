import { AppError, type ValidationError } from "../../../base/lib/errors.ts";
import { systemdInit } from "../definition.ts";
import type { DerivedDefinition } from "./derived-definition.ts";
import { resolveInside } from "../foreign-tree.ts";
import { isPackageName, packageFileFormat } from "./package-names.ts";
import { type PackageFormat, packageFormatOf, packageManagerOf } from "../packages.ts";

/** The tree that a definition is applied to. `reference` names it in messages; `builtAs` is the image's name if mmdebstrap built it. */
export type BaseTree = { root: string; reference: string; builtAs?: string };

/** @throws AppError if the base has no package manager for the definition, or the definition is written for the other one */
export function checkPackageManager(base: BaseTree, definition: DerivedDefinition): void {
  const { packages, repositories, components } = definition;
  if (packages.length + repositories.length + components.length === 0) return;
  const manager = packageManagerOf(base.root);
  if (manager === "none") throw noPackageManager(base);
  const errors = formatErrors(definition, manager === "apt" ? "deb" : "rpm");
  if (errors.length > 0) {
    throw new AppError("invalid", `the base image ${base.reference} installs packages with ${manager}`, {
      errors,
    });
  }
}

/** @throws AppError if the definition adds drivers to an initrd that only dracut could rebuild, and the base has none */
export function checkDrivers({ root, reference }: BaseTree, { drivers }: DerivedDefinition): void {
  if (drivers.length === 0 || has(root, "/boot/initrd-common.img") || has(root, "/usr/bin/dracut")) return;
  throw new AppError(
    "invalid",
    `cannot add drivers to the initrd: the base image ${reference} has no dracut`,
  );
}

function noPackageManager({ root, reference, builtAs }: BaseTree): AppError {
  const lacks = (program: string, hint: string): AppError =>
    new AppError("invalid", `cannot install packages: the base image ${reference} has no ${program}`, {
      hint,
    });
  const byScript = "install the software with the definition's files and script";
  if (packageFormatOf(root) === "rpm") {
    return has(root, "/usr/bin/microdnf")
      ? lacks("dnf, only microdnf", "a base that is not minimal, or run microdnf install dnf in shell-image")
      : lacks("dnf", `a base with dnf, or ${byScript}`);
  }
  return builtAs !== undefined && has(root, "/usr/bin/dpkg") && has(root, systemdInit)
    ? lacks("apt-get", `provision build-image ${builtAs} (the version was built by an earlier release)`)
    : lacks("apt-get or dnf", `build on debian-13, or ${byScript}`);
}

function formatErrors(
  { packages, repositories, addedFiles = {} }: DerivedDefinition,
  format: PackageFormat,
): ValidationError[] {
  const expected =
    format === "deb"
      ? "expected a Debian package name, NAME=VERSION or a .deb file"
      : "expected an RPM package name, NAME-VERSION, @GROUP or an .rpm file";
  return [
    ...packages
      .filter((entry) => packageFileFormat(entry) !== format && !isPackageName(entry, format))
      .map((entry) => ({
        path: [`package ${Object.hasOwn(addedFiles, entry) ? addedFiles[entry] : entry}`],
        message: expected,
      })),
    ...repositories
      .filter(({ suite }) => format === "rpm" && suite !== "./")
      .map(({ url }) => ({
        path: [`repository ${url}`],
        message: "a dnf repository has no suite or components; url is the directory that contains repodata",
      })),
  ];
}

function has(root: string, file: string): boolean {
  return resolveInside(root, file) !== undefined;
}
