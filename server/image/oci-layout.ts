import { readFileSync } from "node:fs";
import path from "node:path";
import { z } from "zod";

const descriptors = z.array(
  z.object({
    mediaType: z.string().default(""),
    digest: z.string().regex(/^[a-z0-9]+:[0-9a-f]+$/),
    annotations: z.record(z.string(), z.string()).default({}),
  }),
);
const documentSchema = z.object({ manifests: descriptors.default([]), layers: descriptors.default([]) });

/**
 * Returns whether an image in an OCI layout must be converted before umoci can unpack it. umoci 0.4.7 rejects zstd
 * layers and Docker's media types, and does not choose from a multi-platform index.
 */
export function needsConversion(layout: string, tag: string): boolean {
  const read = (...parts: string[]) =>
    documentSchema.parse(JSON.parse(readFileSync(path.join(layout, ...parts), "utf8")));
  try {
    return read("index.json")
      .manifests.filter(({ annotations }) => annotations["org.opencontainers.image.ref.name"] === tag)
      .map(({ digest }) => read("blobs", ...digest.split(":")))
      .some(
        ({ manifests, layers }) =>
          manifests.length > 0 || layers.some(({ mediaType }) => /zstd|docker/.test(mediaType)),
      );
  } catch {
    return false; // umoci reports what is wrong with the layout
  }
}
