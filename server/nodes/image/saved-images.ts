import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import { pathsText } from "./foreign-tree.ts";

// Reads the directories in which podman, Docker and skopeo save container images. Each of their archives holds such a directory.

/** `oci` is an OCI layout, `docker` is the content of a Docker archive, and `dir` is skopeo's format for one image. */
export type SavedImages = { format: "oci" | "docker" | "dir"; directory: string };

/** `origin` is the path that the user has given. */
export type WantedImage = {
  origin: string;
  name?: string | undefined;
  architecture?: ImageArchitecture | undefined;
};

/** `index` is the image's position in its list. In an OCI layout, `id` is the digest of its manifest. */
export type SavedImage = { index: number; id: string; names: string[]; architecture?: string | undefined };

const descriptors = z.array(
  z.looseObject({
    mediaType: z.string().default(""),
    digest: z.string().regex(/^[a-z0-9]+:[0-9a-f]+$/),
    annotations: z.record(z.string(), z.string()).default({}),
    platform: z.looseObject({ architecture: z.string() }).optional(),
  }),
);
const documentSchema = z.object({ manifests: descriptors.default([]), layers: descriptors.default([]) });
const dockerSchema = z.array(z.object({ Config: z.string(), RepoTags: z.array(z.string()).nullish() }));

const nameAnnotation = "org.opencontainers.image.ref.name";

/** Docker puts only the tag in `nameAnnotation`, and the full name here. */
const fullNameAnnotation = "io.containerd.image.name";

function readJson(...parts: string[]): unknown {
  return JSON.parse(readFileSync(path.join(...parts), "utf8"));
}

/** Returns the saved images in a directory or in its only subdirectory, and undefined for anything else. */
export function findSavedImages(directory: string): SavedImages | undefined {
  const has = (name: string): boolean => existsSync(path.join(directory, name));
  if (has("etc") || has("usr") || has("rootfs")) return undefined;
  // Docker 25 and later write both formats into one archive.
  if (has("oci-layout")) return { format: "oci", directory };
  if (has("manifest.json")) return { format: has("version") ? "dir" : "docker", directory };
  const [only, ...others] = readdirSync(directory, { withFileTypes: true });
  return only?.isDirectory() === true && others.length === 0
    ? findSavedImages(path.join(directory, only.name))
    : undefined;
}

function listImages({ format, directory }: SavedImages): SavedImage[] {
  if (format === "docker") {
    return dockerSchema
      .parse(readJson(directory, "manifest.json"))
      .map(({ Config, RepoTags }, index) => ({ index, id: Config, names: RepoTags ?? [] }));
  }
  const { manifests } = documentSchema.parse(readJson(directory, "index.json"));
  return manifests.map(({ digest, annotations, platform }, index) => ({
    index,
    id: digest,
    names: [fullNameAnnotation, nameAnnotation].flatMap((key) => annotations[key] ?? []),
    architecture: platform?.architecture,
  }));
}

/**
 * Selects an image by its name, by the end of its name, or by `@INDEX`. Without a name, it selects the only image or `latest`.
 * @throws AppError unless exactly one image matches
 */
export function selectImage(saved: SavedImages, wanted: WantedImage): SavedImage {
  const { origin, name, architecture = hostArchitecture } = wanted;
  let all: SavedImage[];
  try {
    all = listImages(saved);
  } catch (error) {
    const reason = error instanceof z.ZodError ? "it has an unknown format" : messageOf(error);
    throw new AppError("invalid", `cannot read the list of images in ${origin}: ${reason}`);
  }
  const tag = name ?? "latest";
  const rules: ((image: SavedImage) => boolean)[] = [
    () => name === undefined,
    ({ names, index }) => names.includes(tag) || tag === `@${index}`,
    ({ names }) =>
      names.some((each) => [`:${tag}`, `/${tag}`, `/${tag}:latest`].some((end) => each.endsWith(end))),
    // skopeo expands a short name such as rocky:9 in this way.
    ({ names }) => names.some((each) => [`docker.io/${each}`, `docker.io/library/${each}`].includes(tag)),
  ];
  let isAmbiguous = false;
  for (const rule of rules) {
    const matching = all.filter(rule);
    // An index can list one image for each architecture, and attestations with the architecture "unknown".
    const fitting = matching.filter((image) => (image.architecture ?? architecture) === architecture);
    const [first, ...others] = fitting.length > 0 ? fitting : matching;
    if (first !== undefined && others.every(({ id }) => id === first.id)) return first;
    isAmbiguous ||= first !== undefined;
  }
  const tags = pathsText(all.map(({ names, index }) => names[0] ?? `@${index}`)) || "none";
  const error = isAmbiguous ? "has several images that match" : `has no tag ${tag}`;
  throw new AppError("not-found", `${origin} ${error}; its tags: ${tags}`, {
    hint: "select one with oci:DIRECTORY:TAG, oci-archive:FILE:TAG or docker-archive:FILE:TAG",
  });
}

/** Creates an OCI layout in `target` that shares the blobs of `layout`, and lists only one image under `name`. */
export function writeLayoutOf(layout: string, { index }: SavedImage, target: string, name: string): void {
  const descriptor = documentSchema.parse(readJson(layout, "index.json")).manifests[index];
  const manifests = [{ ...descriptor, annotations: { [nameAnnotation]: name } }];
  mkdirSync(target);
  symlinkSync(path.resolve(layout, "blobs"), path.join(target, "blobs"));
  writeFileSync(path.join(target, "oci-layout"), JSON.stringify({ imageLayoutVersion: "1.0.0" }));
  writeFileSync(path.join(target, "index.json"), JSON.stringify({ schemaVersion: 2, manifests }));
}

/**
 * Returns whether an image in an OCI layout must be converted before umoci can unpack it. umoci 0.4.7 rejects zstd
 * layers and Docker's media types, and does not choose from a multi-platform index.
 */
export function needsConversion(layout: string, { id }: SavedImage): boolean {
  try {
    const { manifests, layers } = documentSchema.parse(readJson(layout, "blobs", ...id.split(":")));
    return manifests.length > 0 || layers.some(({ mediaType }) => /zstd|docker/.test(mediaType));
  } catch {
    return false; // umoci reports what is wrong with the layout
  }
}
