import { createHash } from "node:crypto";
import { AppError, errnoOf } from "../../../base/lib/errors.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { execa } from "../../../base/os/execa.ts";
import { notInstalled } from "../../../base/os/system-packages.ts";
import type { ContainerReference } from "./container-reference.ts";
import { lastWords } from "../failure.ts";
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

/** Resolves a container image. A registry's image is then pulled by its digest, so that a tag that moves meanwhile changes nothing. */
export async function resolveContainer(
  reference: ContainerReference,
  architecture: ImageArchitecture,
  signal: AbortSignal,
): Promise<ResolvedContainer> {
  if (reference.kind === "layout") return resolveLayout(reference, architecture);
  const repository = `docker://${reference.repository}`;
  const tagged = reference.tag === undefined ? repository : `${repository}:${reference.tag}`;
  const digest = reference.digest ?? (await registryDigest(tagged, signal));
  // skopeo rejects a reference with both a tag and a digest.
  return {
    source: { kind: "registry", reference: `${repository}@${digest}` },
    description: `${tagged}@${digest}`,
  };
}

/** Returns the digest of the tag's manifest. For a multi-platform image, it covers all architectures. */
async function registryDigest(reference: string, signal: AbortSignal): Promise<string> {
  const result = await execa("skopeo", ["inspect", "--raw", reference], {
    reject: false,
    stdin: "ignore",
    encoding: "buffer",
    stripFinalNewline: false,
    cancelSignal: signal,
  });
  signal.throwIfAborted();
  if (errnoOf(result.cause) === "ENOENT") throw notInstalled("skopeo");
  if (!result.failed) return `sha256:${createHash("sha256").update(result.stdout).digest("hex")}`;
  const reason = lastWords(Buffer.from(result.stderr).toString().split("\n")).map((line) => `  ${line}`);
  throw new AppError("environment", [`cannot read ${reference}:`, ...reason].join("\n"), {
    hint: "check the image's name and tag, and this machine's network and https_proxy; a private registry needs skopeo login",
  });
}
