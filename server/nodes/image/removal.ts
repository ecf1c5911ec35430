import { readdirSync, renameSync } from "node:fs";
import path from "node:path";
import { removeTree } from "../../../common/remove-tree.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import type { ImageVersion } from "../../state/model/image.ts";

type VersionName = Pick<ImageVersion, "name" | "version">;

/** What is being taken away: no version any more, from the rename on. */
const prefix = ".removing-";

/** From one moment to the next all of them are gone, so that nobody can begin to use one; then, off the event loop, their files. */
export async function removeVersions(store: string, versions: readonly VersionName[]): Promise<void> {
  const doomed = versions.map((version) => takeAway(store, version));
  for (const directory of doomed) await removeTree(directory);
}

function takeAway(store: string, { name, version }: VersionName): string {
  const directory = path.join(store, name);
  const doomed = path.join(directory, `${prefix}${version}`);
  try {
    renameSync(path.join(directory, version), doomed);
  } catch (error) {
    throw new AppError("environment", `cannot remove ${name}@${version}: ${messageOf(error)}`, {
      cause: error,
    });
  }
  return doomed;
}

/** Files of removals that were cut short. */
export async function sweepRemovals(store: string, names: readonly string[]): Promise<void> {
  for (const directory of names.map((name) => path.join(store, name))) {
    for (const entry of readdirSync(directory).filter((each) => each.startsWith(prefix))) {
      await removeTree(path.join(directory, entry));
    }
  }
}
