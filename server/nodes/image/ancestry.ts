import type { ImageCatalog, ImageVersion } from "../../state/model/image.ts";
import { imageNameOf, parseReference } from "../../state/model/image-reference.ts";
import type { Manifest } from "./manifest.ts";
import { packageDatabaseTime } from "./packages.ts";
import { manifestOf } from "./versions.ts";

// These functions tell where a version's contents come from. If a manifest of an earlier release lacks a fact, they derive it from `source`.

type Finder = Pick<ImageCatalog, "find">;

/** `packagesAtMs` is the last time at which all packages were up to date. */
export type Ancestry = Pick<Manifest, "base"> & { packagesAtMs: number };

/** Returns the base of a version and the age of its packages. */
export function ancestryOf(image: ImageVersion, catalog: Finder, visited: readonly string[] = []): Ancestry {
  const { base, packagesAtMs, additions } = manifestOf(image) ?? {};
  const { builtAtMs } = image;
  if (packagesAtMs !== undefined)
    return { packagesAtMs: Math.min(packagesAtMs, builtAtMs), ...(base && { base }) };
  const reference = /^(?:from|shell in) (.+)$/.exec(image.source ?? "")?.[1] ?? "";
  if (parseReference(reference)?.version === undefined) {
    const changedAtMs = originOf(image) === "import" ? packageDatabaseTime(image.root) : builtAtMs;
    return { packagesAtMs: Math.min(changedAtMs, builtAtMs) };
  }
  const parent = visited.includes(reference) ? undefined : catalog.find(reference);
  const inherited =
    parent === undefined
      ? { packagesAtMs: buildDayOf(reference) ?? builtAtMs }
      : ancestryOf(parent, catalog, [...visited, reference]);
  return {
    ...(originOf(image) === "shell"
      ? inherited
      : { base: { from: additions?.from ?? imageNameOf(reference), reference } }),
    packagesAtMs: Math.min(inherited.packagesAtMs, builtAtMs),
  };
}

/** Returns which command has created a version's contents. Only a build can be repeated. */
export function originOf({ source }: Pick<ImageVersion, "source">): "build" | "shell" | "import" {
  if (source === undefined || source.startsWith("from ")) return "build";
  return source.startsWith("shell in ") ? "shell" : "import";
}

/** Returns the start of the day in NAME@VERSION, which is all that is known about a removed version. */
export function buildDayOf(reference: string): number | undefined {
  const [, year, month, day] = /@(\d{4})(\d\d)(\d\d)-/.exec(reference) ?? [];
  return year === undefined ? undefined : Date.UTC(Number(year), Number(month) - 1, Number(day));
}
