// The package files of build-image --package. The image's directory keeps a copy of each, because later builds install them again.
import { createHash } from "node:crypto";
import { chmodSync, constants, copyFileSync, createReadStream, existsSync, rmSync, statSync } from "node:fs";
import path from "node:path";
import { AppError, messageOf, type ValidationError } from "../../../base/lib/errors.ts";
import { listOrEmpty, replaceWithAsync } from "../../../base/os/files.ts";
import { keptPackageName } from "../store-areas.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";
import { readPackageHeader } from "./package-header.ts";
import { isPackageName, packageFileFormat } from "./package-names.ts";

/**
 * The paths of package files, by their entries in a list of packages. An entry is `NAME/SHA256/NAME-VERSION.deb`, so it replaces
 * an earlier entry of that package, and its content is part of the build's inputs.
 */
export type AddedFiles = Readonly<Record<string, string>>;

/** Replaces the paths in a list of packages with their entries. `field` is the place of the errors. */
export async function readAddedFiles(
  given: readonly string[],
  field: string,
): Promise<{ packages: string[]; files: AddedFiles; errors: ValidationError[] }> {
  const files: Record<string, string> = {};
  const [packages, errors]: [string[], ValidationError[]] = [[], []];
  for (const each of given) {
    try {
      const entry = await entryOf(each);
      if (entry !== undefined) files[entry] = path.resolve(each);
      packages.push(entry ?? each);
    } catch (error) {
      errors.push({ path: [field], message: `cannot use ${each}: ${messageOf(error)}` });
    }
  }
  return { packages, files, errors };
}

/** Returns undefined for the name of a package. */
async function entryOf(file: string): Promise<string | undefined> {
  const format = packageFileFormat(file);
  if (format === undefined) return undefined;
  if (/^https?:/.test(file)) throw new Error("expected a file; download it first");
  if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true) throw new Error("there is no such file");
  const { name = "", version = "" } = (await readPackageHeader(file, format)) ?? {};
  if (!/^\w[\w.+-]*$/.test(name) || !isPackageName(name, format))
    throw new Error(`it is not ${format === "deb" ? "a Debian" : "an RPM"} package`);
  return `${name}/${await digestOf(file)}/${name}-${version.replaceAll(/[^\w.+~-]/g, "_")}.${format}`;
}

async function digestOf(file: string): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  return hash.digest("hex");
}

/** Returns the file name of an entry's copy, or undefined if the entry is not that of an added file. */
export function addedFileCopy(entry: string): string | undefined {
  const [, digest, format] = /^[^/]+\/([0-9a-f]{64})\/[^/]+\.(deb|rpm)$/.exec(entry) ?? [];
  return digest === undefined ? undefined : `package-${digest}.${format}`;
}

/**
 * Returns the file of each entry that needs one: the given file, or else the copy in the image's directory.
 * @throws AppError("not-found") if there is neither, as on a head that has only received the image
 */
export function findAddedFiles(
  directory: string,
  entries: readonly string[],
  given: AddedFiles = {},
): AddedFiles {
  const found: Record<string, string> = {};
  for (const entry of entries) {
    const copy = addedFileCopy(entry);
    if (copy === undefined) continue;
    const file = given[entry] ?? path.join(directory, copy);
    if (!existsSync(file)) {
      const [image, [name]] = [path.basename(directory), entry.split("/")];
      throw new AppError(
        "not-found",
        `${image} has the package ${name} from a file that is not in this image store`,
        {
          hint: `provision build-image ${image} --package FILE, or --remove-package ${name}`,
        },
      );
    }
    found[entry] = file;
  }
  return found;
}

/** Copies the files to the image's directory, and returns the copies. */
export async function keepAddedFiles(directory: string, files: AddedFiles = {}): Promise<AddedFiles> {
  const copies: Record<string, string> = {};
  for (const [entry, file] of Object.entries(files)) {
    const copy = path.join(directory, addedFileCopy(entry) ?? "");
    copies[entry] = copy;
    if (file === copy) continue;
    await replaceWithAsync(copy, async (draft) => {
      copyFileSync(file, draft, constants.COPYFILE_FICLONE);
      chmodSync(draft, 0o600);
      if (entry.includes(`/${await digestOf(draft)}/`)) return;
      throw new AppError("conflict", `${file} changed during the build`, { hint: "run the build again" });
    });
  }
  return copies;
}

/** Removes the copies that no version of the image lists. */
export function sweepAddedFiles(store: string, name: string): void {
  const catalog = createImageCatalog(store);
  if (catalog.unreadable().some((image) => image.name === name)) return;
  const versions = catalog.list().filter((image) => image.name === name);
  const needed = new Set(
    versions.flatMap((image) => manifestOf(image)?.additions?.packages ?? []).map(addedFileCopy),
  );
  const directory = path.join(store, name);
  for (const file of listOrEmpty(directory))
    if (keptPackageName.test(file) && !needed.has(file)) rmSync(path.join(directory, file));
}
