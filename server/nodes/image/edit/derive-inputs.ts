import {
  chmodSync,
  constants,
  copyFileSync,
  cpSync,
  lstatSync,
  mkdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { aptMirrorsScript, editImageScript, packageManagerScript } from "../../../paths.ts";
import type { DerivedDefinition } from "./derived-definition.ts";
import { sharedPlace } from "../inside.ts";
import { packageFileFormat } from "./package-names.ts";
import type { PackageManager } from "../packages.ts";
import { aptRepositoryFiles, dnfRepositoryFiles } from "./repository-files.ts";
import { entriesBelow } from "../walk.ts";
import { privateFilesOf } from "./private-files.ts";

/** Location of the definition's directory inside the sandbox. */
export const sharedDefinition = `${sharedPlace}/definition`;

/** Copies images/edit.sh and its functions for one package manager into `shared`. */
export function copyEditScripts(shared: string, manager: PackageManager): void {
  copyFileSync(editImageScript, path.join(shared, "edit.sh"));
  copyFileSync(packageManagerScript(manager), path.join(shared, "packages.sh"));
  copyFileSync(aptMirrorsScript, path.join(shared, path.basename(aptMirrorsScript)));
}

/**
 * Creates `shared` with images/edit.sh and the files that it reads. `currentRoot` is the tree of the image's current version.
 * Returns the files of the definition that only root may read.
 */
export function writeDeriveInputs(
  shared: string,
  name: string,
  definition: DerivedDefinition,
  manager: PackageManager,
  currentRoot?: string,
): string[] {
  const { directory, files, script, addedFiles = {} } = definition;
  const write = (file: string, content: string | Buffer): void => {
    mkdirSync(path.dirname(path.join(shared, file)), { recursive: true });
    writeFileSync(path.join(shared, file), content);
  };
  const writeLines = (file: string, lines: readonly string[]): void =>
    write(file, lines.map((line) => `${line}\n`).join(""));
  const inSandbox = (entry: string): string => `${sharedDefinition}/${realEntry(directory ?? "", entry)}`;
  mkdirSync(shared);
  copyEditScripts(shared, manager);
  writeLines("components", definition.components);
  writeLines("drivers", definition.drivers);
  const filesOf = manager === "dnf" ? dnfRepositoryFiles : aptRepositoryFiles;
  for (const [index, repository] of definition.repositories.entries()) {
    const url = repository.url.startsWith("./")
      ? encodeURI(`file://${inSandbox(repository.url)}`)
      : repository.url;
    for (const [file, content] of filesOf({ ...repository, url, id: `${name}-${index + 1}` }))
      write(`etc/${file}`, content);
  }
  for (const [entry, file] of Object.entries(addedFiles))
    cpSync(file, path.join(shared, "added", entry), { mode: constants.COPYFILE_FICLONE });
  const packageArgument = (entry: string): string => {
    if (Object.hasOwn(addedFiles, entry)) return `${sharedPlace}/added/${entry}`;
    return packageFileFormat(entry) === undefined ? entry : inSandbox(entry);
  };
  writeLines("packages", definition.packages.map(packageArgument));
  if (directory !== undefined) {
    const copy = path.join(shared, "definition");
    cpSync(realpathSync(directory), copy, {
      recursive: true,
      verbatimSymlinks: true,
      mode: constants.COPYFILE_FICLONE,
    });
    if (files !== undefined)
      symlinkSync(`definition/${realEntry(directory, files)}`, path.join(shared, "files"));
    if (script !== undefined) {
      write("script", realEntry(directory, script));
      chmodSync(path.join(copy, realEntry(directory, script)), 0o755);
    }
  }
  normalizeModes(shared);
  if (directory === undefined) return [];
  const installed =
    files !== undefined && currentRoot !== undefined
      ? { files: realEntry(directory, files), root: currentRoot }
      : undefined;
  const privateFiles = privateFilesOf(directory, installed);
  for (const name of privateFiles) {
    const place = path.join(shared, "definition", name);
    chmodSync(place, lstatSync(place).mode & 0o700);
  }
  return privateFiles;
}

/** Returns the path of an entry relative to the definition's directory, without symbolic links. */
function realEntry(directory: string, entry: string): string {
  return path.relative(realpathSync(directory), realpathSync(path.resolve(directory, entry)));
}

/** Modes in the image must not depend on the umask, and APT reads repositories as an unprivileged user. */
function normalizeModes(root: string): void {
  chmodSync(root, 0o755);
  for (const { name, directory } of entriesBelow(root)) {
    const place = path.join(root, name);
    const stat = lstatSync(place);
    if (!stat.isSymbolicLink()) chmodSync(place, directory || (stat.mode & 0o100) !== 0 ? 0o755 : 0o644);
  }
}
