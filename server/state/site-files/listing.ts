import { lstatSync, readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { join } from "node:path";
import { itemOf, keepsMode, kindOf, type SiteEntry } from "../model/site-files.ts";
import { withoutLeftovers } from "./leftover-files.ts";

/** An entry whose content has not been read yet. Only a regular file has `file`. */
export type Listed = { entry: SiteEntry; file?: { place: string; size: number; mode: number } };

type Walk = {
  /** Runs before a link is followed, and may throw. */
  checkLink?: (place: string) => void;
  onError: (path: string, error: unknown) => void;
};

/**
 * Lists the file or directory at `place`, which is `path` in a site. Links are followed, except inside an image definition,
 * where they belong to the image. `isEnclosed` is true below a directory that other users cannot enter.
 */
export function* listEntries(
  place: string,
  path: string,
  walk: Walk,
  isEnclosed = false,
  above: readonly string[] = [],
): Generator<Listed> {
  const isInImage = path !== itemOf(path);
  try {
    const found = lstatSync(place, { throwIfNoEntry: false });
    if (found === undefined) return;
    if (found.isSymbolicLink()) {
      if (isInImage) return yield { entry: { path, link: readlinkSync(place) } };
      walk.checkLink?.(place);
    }
    const stats = statSync(place);
    if (stats.isDirectory()) {
      const real = realpathSync(place);
      if (above.includes(real)) throw new Error("is a link to a directory that contains it");
      const names = wantedNames(path, readdirSync(place));
      if (names.length === 0 && isInImage) yield { entry: { path } };
      for (const name of names)
        yield* listEntries(
          join(place, name),
          `${path}/${name}`,
          walk,
          isEnclosed || (stats.mode & 0o001) === 0,
          [...above, real],
        );
    } else if (kindOf(path) !== "template" || path.endsWith(".hbs")) {
      if (!stats.isFile()) throw new Error("is not a regular file, a directory or a symbolic link");
      const { size, mode } = stats;
      const executable = (keepsMode(path) || isInImage) && (mode & 0o100) !== 0;
      const isPrivate = keepsMode(path) && (isEnclosed || (mode & 0o004) === 0);
      const entry = { path, ...(executable && { executable }), ...(isPrivate && { private: true }) };
      yield { entry, file: { place, size, mode } };
    }
  } catch (error) {
    walk.onError(path, error);
  }
}

export function withContent({ entry, file }: Listed): SiteEntry {
  return file === undefined ? entry : { ...entry, base64: readFileSync(file.place, "base64") };
}

/** Only an image has hidden files. It also keeps .gitkeep, as it does in a build from the checkout. */
function wantedNames(directory: string, names: readonly string[]): string[] {
  const kept = withoutLeftovers(names);
  if (!directory.startsWith("images.d/")) return kept.filter((name) => !/^[.#]/.test(name)).sort();
  return [...kept, ...names.filter((name) => name === ".gitkeep")].sort();
}
