import { readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { decodeStoredYaml } from "../base/lib/decode-text.ts";
import { messageOf, orUndefined, type ValidationError } from "../base/lib/errors.ts";
import { exceedsLimit, limits } from "../base/lib/limits.ts";
import { definitionErrors } from "../nodes/image/definition-errors.ts";
import { contentError, contentUnavailable } from "../state/inventory/file/source-content.ts";
import {
  bytesOf,
  itemOf,
  kindOf,
  type SiteEntry,
  siteFilesOf,
  storedNames,
} from "../state/model/site-files.ts";
import { type Listed, listEntries, withContent } from "../state/site-files/listing.ts";
import { pathErrors } from "../state/site-files/tree.ts";
import { stricterThan } from "../state/site-files/private-files.ts";
import { withSlurmPrivacy } from "./slurm-privacy.ts";

type Found = { entries: SiteEntry[]; errors: ValidationError[]; warnings: string[] };

/**
 * Reads the templates, Slurm's files and the image definitions of a site, whose real path is `directory`.
 * It never leaves that directory, because root may apply a checkout that other people have written.
 */
export function readSiteEntries(directory: string, names: readonly string[] = storedNames): Found {
  const found: Found = { entries: [], errors: [], warnings: [] };
  const onError = (source: string, error: unknown): void =>
    void found.errors.push({ source, path: [], message: messageOf(error) });
  const checkLink = (place: string): void => {
    const target = realpathSync(place);
    if (/^\.\.(?:\/|$)/.test(relative(directory, target)))
      throw new Error("is a link that leads out of the site's directory");
  };
  const listed = names.flatMap((name) => [
    ...listEntries(join(directory, name), name, { checkLink, onError }),
  ]);
  const isStricter = stricterThan(join(directory, "cluster.yaml"), directory);
  // A build compares a definition's files with its image.yaml, which can be less strict, as it is after `export --secrets`.
  const isStricterInImage = (path: string, place: string, mode: number): boolean => {
    const top = join(directory, itemOf(path));
    return place.startsWith(`${top}/`) && stricterThan(join(top, "image.yaml"), top)(place, mode);
  };
  for (const each of storable(directory, listed, found)) {
    const { path } = each.entry;
    try {
      const entry = withContent(each);
      const error = contentError(path, bytesOf(entry));
      const isPrivate =
        each.file !== undefined &&
        (isStricter(each.file.place, each.file.mode) ||
          isStricterInImage(path, each.file.place, each.file.mode));
      if (error === undefined)
        found.entries.push(withSlurmPrivacy(entry, directory, isPrivate, found.warnings));
      else {
        const source = error.line === undefined ? path : `${path}:${error.line}`;
        const message = error.message.replace(`${source} `, "");
        found.errors.push({
          source,
          path: [],
          message,
          ...(error.isUnavailable && { reason: contentUnavailable }),
        });
      }
    } catch (error) {
      onError(path, error);
    }
  }
  const misplaced = pathErrors(siteFilesOf(found.entries));
  found.errors.push(...misplaced);
  return {
    ...found,
    entries: found.entries.filter(({ path }) => !misplaced.some(({ source }) => source === path)),
  };
}

/** Leaves out the largest image definitions until the rest is within the limits. Those are still parsed, and can be built from the directory. */
function storable(directory: string, listed: readonly Listed[], { errors, warnings }: Found): Listed[] {
  const items = [...Map.groupBy(listed, ({ entry }) => itemOf(entry.path))]
    .map(([item, parts]) => ({
      item,
      parts,
      isImage: kindOf(item) === "image",
      size: parts.reduce((sum, { entry, file }) => sum + (file?.size ?? entry.link?.length ?? 0), 0),
    }))
    .sort((one, other) => Number(one.isImage) - Number(other.isImage) || one.size - other.size);
  const kept: Listed[] = [];
  let bytes = 0;
  for (const { item, parts, isImage, size } of items) {
    const definition = parts.find(({ entry }) => entry.path === `${item}/image.yaml`)?.file?.place;
    const refusal =
      limitError(bytes + size, kept.length + parts.length) ?? (definition && layoutError(definition));
    if (refusal === undefined) {
      kept.push(...parts);
      bytes += size;
    } else if (!isImage) errors.push({ source: item, path: [], message: refusal });
    else if (definition === undefined) warnings.push(`${item} is not stored: ${refusal}`);
    else {
      const name = basename(item);
      errors.push(...definitionErrors(join(directory, "images.d"), name));
      warnings.push(
        `${item} is not stored: ${refusal}; build it with provision build-image ${name} --definition ${join(directory, item)}`,
      );
    }
  }
  return kept;
}

function limitError(bytes: number, files: number): string | undefined {
  if (bytes > limits.siteBytes) return `with it, the site ${exceedsLimit(limits.siteBytes, "bytes")}`;
  return files > limits.siteFiles
    ? `with it, the site ${exceedsLimit(limits.siteFiles, "files")}`
    : undefined;
}

/** A relative path to a container image, or to a key outside images.d, would lead nowhere from a stored definition. */
function layoutError(definition: string): string | undefined {
  const text = orUndefined(() => decodeStoredYaml(readFileSync(definition), definition)) ?? "";
  const directory = dirname(definition);
  for (const [, key = ""] of text.matchAll(/^[^#\n]*\bkey["']?:[ \t]*["']?([^\s"',}/][^\s"',}]*)/gm)) {
    const place = orUndefined(() =>
      relative(realpathSync(dirname(directory)), realpathSync(join(directory, key))),
    );
    if (place?.startsWith("../") === true) return `its key ${key} is outside images.d`;
  }
  return /^from:\s*["']?oci:[^/]/m.test(text) ? "its base is a local container image" : undefined;
}
