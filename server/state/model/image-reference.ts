import { lengthError } from "../../base/lib/limits.ts";

/** A reference to an image: its current version, a specific version, or a tagged version. */
export type ImageReference = { name: string; version?: string; tag?: string };

/** The tag of the version that nodes boot if they specify only the image's name. */
export const currentTag = "current";

/** Returns true for a version such as `20261122-3f9a1c04`. A second build on the same day from the same inputs ends in `.2`. */
export function isVersionName(text: string): boolean {
  return /^\d{8}-[0-9a-f]{8}(?:\.\d+)?$/.test(text);
}

/** Returns true for a valid tag. A tag starts with a letter, so it cannot be confused with a version or a hidden file. */
export function isTagName(text: string): boolean {
  return /^[a-z](?:[a-z0-9-]{0,30}[a-z0-9])?$/.test(text);
}

export function isImageName(text: string): boolean {
  return /^[a-z0-9](?:[a-z0-9.-]{0,61}[a-z0-9])?$/.test(text);
}

/** Parses `name`, `name@version` or `name:tag`. Returns undefined for other text, so that a reference cannot contain a path. */
export function parseReference(reference: string): ImageReference | undefined {
  const parts = /^(?<name>[^@:]*)(?:@(?<version>[^@:]*)|:(?<tag>[^@:]*))?$/.exec(reference)?.groups;
  const { name = "", version, tag } = parts ?? {};
  if (!isImageName(name)) return undefined;
  if (version !== undefined) return isVersionName(version) ? { name, version } : undefined;
  if (tag !== undefined) return isTagName(tag) ? { name, tag } : undefined;
  return { name };
}

/** Returns the error for a reference whose name or tag is too long. */
export function referenceLengthError(reference: string): string | undefined {
  const [ofName, ofTag] = [lengthError(imageNameOf(reference), 63), lengthError(reference.split(":")[1], 32)];
  return (ofName && `the image name ${ofName}`) ?? (ofTag && `the tag ${ofTag}`);
}

/** Returns the name in a reference: `debian-13` for `debian-13@20261122-3f9a1c04` or `debian-13:canary`. */
export function imageNameOf(reference: string): string {
  return reference.replace(/[@:].*/, "");
}
