import { readdirSync, renameSync } from "node:fs";
import path from "node:path";
import { removeTree } from "../../../common/remove-tree.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { mountPoints, withRealParent } from "../../base/os/mounts.ts";
import { namesOf, surveyEntry } from "../../base/os/ownership.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { bytesSharedWithOthers } from "./share-files.ts";
import { removalName, versionContents } from "./store-areas.ts";

type VersionName = Pick<ImageVersion, "name" | "version">;

/**
 * Renames all versions at once, so that no node can start to use one, and then removes their files in the background. A version with
 * a mount or a foreign file stays complete.
 * @throws AppError("conflict") for such versions, after the others have been removed
 */
export async function removeVersions(
  store: string,
  versions: readonly VersionName[],
  dryRun = false,
): Promise<{ sharedBytes: number }> {
  const kept: string[] = [];
  const removable = versions.filter(({ name, version }) => {
    const foreignFiles = foreignFilesInVersion(path.join(store, name, version));
    if (foreignFiles.length > 0) kept.push(`cannot remove ${name}@${version}: ${namesOf(foreignFiles)}`);
    return foreignFiles.length === 0;
  });
  const directories = removable.map((each) =>
    dryRun ? path.join(store, each.name, each.version) : withdraw(store, each),
  );
  const sharedBytes = await bytesSharedWithOthers(directories);
  if (!dryRun) for (const directory of directories) await removeTree(directory);
  if (kept.length === 0) return { sharedBytes };
  const others = removable.map(
    ({ name, version }) => `${dryRun ? "would remove" : "removed"} ${name}@${version}`,
  );
  throw new AppError("conflict", [...kept, ...others].join("\n"), {
    hint: "unmount or move these paths, and run the command again",
  });
}

function foreignFilesInVersion(directory: string): string[] {
  return surveyEntry(directory, versionContents).foreign.flatMap((each) => {
    const real = withRealParent(each);
    const mounts = mountPoints().filter((mount) => `${mount}/`.startsWith(`${real}/`));
    return mounts.length > 0
      ? mounts.map((mount) => `${mount} is a mount point`)
      : `${each} was not created by Provision`;
  });
}

function withdraw(store: string, { name, version }: VersionName): string {
  const directory = path.join(store, name);
  const withdrawn = path.join(directory, `.removing-${version}`);
  try {
    renameSync(path.join(directory, version), withdrawn);
  } catch (error) {
    throw new AppError("environment", `cannot remove ${name}@${version}: ${messageOf(error)}`, {
      cause: error,
    });
  }
  return withdrawn;
}

/** Removes what an interrupted copy or removal has left of a version. @throws AppError("conflict") if it has a mount or a foreign file */
export async function removePartialVersion(directory: string): Promise<void> {
  const foreignFiles = foreignFilesInVersion(directory);
  if (foreignFiles.length > 0)
    throw new AppError("conflict", `cannot remove ${directory}: ${namesOf(foreignFiles)}`);
  await removeTree(directory);
}

/** Finishes the removals that were interrupted. */
export async function sweepRemovals(store: string, names: readonly string[]): Promise<void> {
  for (const directory of names.map((name) => path.join(store, name)))
    for (const entry of readdirSync(directory).filter((each) => removalName.test(each)))
      await removePartialVersion(path.join(directory, entry));
}
