import { readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { decodeYaml } from "../base/lib/decode-yaml.ts";
import { messageOf, orUndefined, type ValidationError } from "../base/lib/errors.ts";
import { exceedsLimit, limits } from "../base/lib/limits.ts";
import { definitionErrors } from "../nodes/image/definition-errors.ts";
import { contentError, contentUnavailable } from "../state/inventory/file/source-content.ts";
import { bytesOf, itemOf, kindOf, type SentEntry, siteFilesOf } from "../state/model/site-files.ts";
import { CheckoutAccess } from "../state/site-files/checkout-access.ts";
import { type Listed, listEntries, withContent } from "../state/site-files/listing.ts";
import { pathErrors } from "../state/site-files/tree.ts";
import { withPrivacy } from "./entry-privacy.ts";

type Found = { entries: SentEntry[]; errors: ValidationError[]; warnings: string[] };

/**
 * Reads the templates, Slurm's files and the image definitions of a site, whose real path is `directory`.
 * It never leaves that directory, because root may apply a checkout that other people have written.
 * `access` must have the site's other files, and gets these too.
 */
export function readSiteEntries(directory: string, names: readonly string[], access: CheckoutAccess): Found {
  const found: Found = { entries: [], errors: [], warnings: [] };
  const onError = (source: string, error: unknown): void =>
    void found.errors.push({ source, path: [], message: messageOf(error) });
  const listed = storable(directory, listSite(directory, names, access, onError), found);
  const definitions = definitionsWithPrivateFiles(directory, listed);
  for (const each of listed) {
    const { path } = each.entry;
    const checkout = { directory, access, peers: definitions.get(itemOf(path)), warnings: found.warnings };
    try {
      const entry = withContent(each);
      const error = contentError(path, bytesOf(entry));
      if (error === undefined) found.entries.push(withPrivacy(entry, each.file, checkout));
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

/** Lists the given parts of a site, and adds their files to `access`. */
export function listSite(
  directory: string,
  names: readonly string[],
  access: CheckoutAccess,
  onError: (source: string, error: unknown) => void = () => undefined,
): Listed[] {
  const checkLink = (place: string): void => {
    const target = realpathSync(place);
    if (/^\.\.(?:\/|$)/.test(relative(directory, target)))
      throw new Error("is a link that leads out of the site's directory");
  };
  const listed = names.flatMap((name) => [
    ...listEntries(join(directory, name), name, { checkLink, onError }),
  ]);
  for (const { file } of listed) if (file !== undefined) access.add(file);
  return listed;
}

/**
 * Returns the permissions of each image definition in which one file is stricter than another. A build compares a definition's files
 * only with each other, so it could not tell them apart if all were stored as private.
 */
function definitionsWithPrivateFiles(
  directory: string,
  listed: readonly Listed[],
): Map<string, CheckoutAccess> {
  const found = new Map<string, CheckoutAccess>();
  for (const [item, parts] of Map.groupBy(listed, ({ entry }) => itemOf(entry.path))) {
    if (kindOf(item) !== "image") continue;
    const access = new CheckoutAccess(join(directory, item));
    const files = parts.flatMap(({ file }) => file ?? []);
    for (const file of files) access.add(file);
    if (files.some((file) => access.isStricter(file))) found.set(item, access);
  }
  return found;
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
  const text = orUndefined(() => decodeYaml(readFileSync(definition), definition)) ?? "";
  const directory = dirname(definition);
  for (const [, key = ""] of text.matchAll(/^[^#\n]*\bkey["']?:[ \t]*["']?([^\s"',}/][^\s"',}]*)/gm)) {
    const place = orUndefined(() =>
      relative(realpathSync(dirname(directory)), realpathSync(join(directory, key))),
    );
    if (place?.startsWith("../") === true) return `its key ${key} is outside images.d`;
  }
  return /^from:\s*["']?oci:[^/]/m.test(text) ? "its base is a local container image" : undefined;
}
