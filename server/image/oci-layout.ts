import { readFileSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { AppError, messageOf } from "../lib/errors.ts";

const descriptors = z.array(
  z.object({
    mediaType: z.string().default(""),
    digest: z.string().regex(/^[a-z0-9]+:[0-9a-f]+$/),
    annotations: z.record(z.string(), z.string()).default({}),
  }),
);
const documentSchema = z.object({ manifests: descriptors.default([]), layers: descriptors.default([]) });

const tagAnnotation = "org.opencontainers.image.ref.name";

function readDocument(layout: string, ...parts: string[]): z.output<typeof documentSchema> {
  return documentSchema.parse(JSON.parse(readFileSync(path.join(layout, ...parts), "utf8")));
}

/** Returns the digest of the image that has a tag in an OCI layout. @throws AppError if there is none */
export function taggedDigest(layout: string, tag: string): string {
  let manifests: z.output<typeof descriptors>;
  try {
    ({ manifests } = readDocument(layout, "index.json"));
  } catch (error) {
    throw new AppError("invalid", `cannot read the OCI layout ${layout}: ${messageOf(error)}`);
  }
  const found = manifests.find(({ annotations }) => annotations[tagAnnotation] === tag);
  if (found !== undefined) return found.digest;
  const tags = manifests.flatMap(({ annotations }) => annotations[tagAnnotation] ?? []);
  throw new AppError(
    "not-found",
    `the OCI layout ${layout} has no tag ${tag}; its tags: ${tags.join(", ") || "none"}`,
  );
}

/**
 * Returns whether an image in an OCI layout must be converted before umoci can unpack it. umoci 0.4.7 rejects zstd
 * layers and Docker's media types, and does not choose from a multi-platform index.
 */
export function needsConversion(layout: string, tag: string): boolean {
  try {
    return readDocument(layout, "index.json")
      .manifests.filter(({ annotations }) => annotations[tagAnnotation] === tag)
      .map(({ digest }) => readDocument(layout, "blobs", ...digest.split(":")))
      .some(
        ({ manifests, layers }) =>
          manifests.length > 0 || layers.some(({ mediaType }) => /zstd|docker/.test(mediaType)),
      );
  } catch {
    return false; // umoci reports what is wrong with the layout
  }
}
