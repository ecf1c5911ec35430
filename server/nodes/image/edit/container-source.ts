import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import path from "node:path";
import { AppError, errnoOf } from "../../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { execa } from "../../../base/os/execa.ts";
import { notInstalled } from "../../../base/os/system-packages.ts";
import { isLocalMirror, isRegistryHost, type Mirrors } from "../../../state/model/mirrors.ts";
import { type ContainerReference, parseContainerReference } from "./container-reference.ts";
import { lastWords } from "../failure.ts";
import { fileDigest } from "../inputs.ts";
import { selectImage } from "../saved-images.ts";
import { type ImportSource, parseSource } from "../unpack.ts";

/** A container image with the digest that its tag had. `description` is the reference with that digest. */
export type ResolvedContainer = { source: ImportSource; description: string };

/** Resolves the image in an OCI layout. @throws AppError "not-found" */
export function resolveLayout(
  { directory, tag }: Extract<ContainerReference, { kind: "layout" }>,
  architecture: ImageArchitecture,
): ResolvedContainer {
  const source = parseSource(tag === undefined ? `oci:${directory}` : `oci:${directory}:${tag}`);
  const { id } = selectImage({ format: "oci", directory }, { origin: directory, name: tag, architecture });
  return { source, description: `oci:${directory}${tag === undefined ? "" : `:${tag}`}@${id}` };
}

type Context = { architecture: ImageArchitecture; signal: AbortSignal; mirrors?: Mirrors };

/**
 * Resolves a container image. A registry's image is then pulled by its digest, so that a tag that moves meanwhile changes nothing.
 * The description names the original registry, even if a mirror replaces it.
 */
export async function resolveContainer(
  reference: ContainerReference,
  { architecture, signal, mirrors }: Context,
): Promise<ResolvedContainer> {
  if (reference.kind === "layout") return resolveLayout(reference, architecture);
  const tag = reference.tag === undefined ? "" : `:${reference.tag}`;
  const described = (digest: string): string => `docker://${reference.repository}${tag}@${digest}`;
  const location = mirroredRepository(reference.repository, mirrors) ?? reference.repository;
  if (isLocalMirror(location)) {
    // skopeo sync gives the directories these names.
    const directory = `${location}${reference.digest === undefined ? tag || ":latest" : `@${reference.digest}`}`;
    const digest = await directoryDigest(directory, reference);
    return { source: { kind: "registry", reference: `dir:${directory}` }, description: described(digest) };
  }
  const withoutTls = location.startsWith("http:");
  const repository = `docker://${location.replace(/^https?:\/\//, "")}`;
  const digest = reference.digest ?? (await registryDigest(repository + tag, withoutTls, signal));
  // skopeo rejects a reference with both a tag and a digest.
  return {
    source: { kind: "registry", reference: `${repository}@${digest}`, ...(withoutTls && { withoutTls }) },
    description: described(digest),
  };
}

/** Returns the source of an import if it is in a registry that has a mirror. */
export async function mirroredSource(text: string, context: Context): Promise<ImportSource | undefined> {
  const reference = parseContainerReference(text);
  if (
    reference?.kind !== "registry" ||
    mirroredRepository(reference.repository, context.mirrors) === undefined
  )
    return undefined;
  return (await resolveContainer(reference, context)).source;
}

/** A name without a registry is on Docker Hub, and one without a slash is in its `library` (containers-transports(5)). */
function mirroredRepository(repository: string, { registries = {} }: Mirrors = {}): string | undefined {
  const [first = "", ...rest] = repository.split("/");
  const [host, parts] =
    rest.length > 0 && isRegistryHost(first) ? [first, rest] : ["docker.io", [first, ...rest]];
  const library = host === "docker.io" && parts.length === 1 ? ["library"] : [];
  const mirror = registries[host];
  return mirror === undefined ? undefined : [mirror, ...library, ...parts].join("/");
}

async function directoryDigest(
  directory: string,
  wanted: { repository: string; digest?: string },
): Promise<string> {
  const manifest = path.join(directory, "manifest.json");
  const hint = `skopeo sync --scoped --all --src docker --dest dir ${wanted.repository}:TAG DIRECTORY; the mirror is then DIRECTORY/REGISTRY`;
  if (!existsSync(manifest))
    throw new AppError("not-found", `the mirror lacks ${wanted.repository}: ${manifest} does not exist`, {
      hint,
    });
  const digest = `sha256:${await fileDigest(manifest)}`;
  if ((wanted.digest ?? digest) !== digest)
    throw new AppError("invalid", `${directory} contains another image, with the digest ${digest}`, { hint });
  return digest;
}

/** Returns the digest of the tag's manifest. For a multi-platform image, it covers all architectures. */
async function registryDigest(reference: string, withoutTls: boolean, signal: AbortSignal): Promise<string> {
  const result = await execa(
    "skopeo",
    ["inspect", "--raw", ...(withoutTls ? ["--tls-verify=false"] : []), reference],
    {
      reject: false,
      stdin: "ignore",
      encoding: "buffer",
      stripFinalNewline: false,
      cancelSignal: signal,
    },
  );
  signal.throwIfAborted();
  if (errnoOf(result.cause) === "ENOENT") throw notInstalled("skopeo");
  if (!result.failed) return `sha256:${createHash("sha256").update(result.stdout).digest("hex")}`;
  const reason = lastWords(Buffer.from(result.stderr).toString().split("\n")).map((line) => `  ${line}`);
  throw new AppError("environment", [`cannot read ${reference}:`, ...reason].join("\n"), {
    hint: "check the image's name and tag, and this machine's network and https_proxy; a private registry needs skopeo login",
  });
}
