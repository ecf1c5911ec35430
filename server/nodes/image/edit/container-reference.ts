import path from "node:path";
import { parseReference } from "../../../state/model/image-reference.ts";

/** A container image that a definition builds on. */
export type ContainerReference =
  | { kind: "registry"; repository: string; tag?: string; digest?: string }
  | { kind: "layout"; directory: string; tag?: string | undefined };

const registryPattern =
  /^docker:\/\/(?<repository>(?:[\w.-]+(?::\d+)?\/)?[a-z0-9][a-z0-9._/-]*)(?::(?<tag>\w[\w.-]*))?(?:@(?<digest>sha256:[0-9a-f]{64}))?$/;

/** Parses `docker://…` and `oci:…` (containers-transports(5)). Returns undefined for any other text. */
export function parseContainerReference(text: string): ContainerReference | undefined {
  const { repository, tag, digest } = registryPattern.exec(text)?.groups ?? {};
  if (repository !== undefined) {
    return {
      kind: "registry",
      repository,
      ...(tag === undefined ? {} : { tag }),
      ...(digest === undefined ? {} : { digest }),
    };
  }
  const [, directory, layoutTag] = /^oci:([^:]+)(?::([\w./:@+-]+))?$/.exec(text) ?? [];
  return directory === undefined ? undefined : { kind: "layout", directory, tag: layoutTag };
}

/** Returns why a text cannot name the base of an image, or undefined if it can. */
export function baseError(text: string): string | undefined {
  if (parseReference(text) !== undefined || parseContainerReference(text) !== undefined) return undefined;
  return "expected NAME, NAME:TAG or NAME@VERSION, such as debian-13, or a container image: docker://REPOSITORY[:TAG][@sha256:DIGEST] or oci:DIRECTORY[:TAG]";
}

/** Makes the path of an `oci:` reference absolute. Any other base is returned as it is. */
export function resolveBase(text: string, directory: string): string {
  const reference = parseContainerReference(text);
  return reference?.kind === "layout"
    ? `oci:${path.resolve(directory, reference.directory)}${reference.tag === undefined ? "" : `:${reference.tag}`}`
    : text;
}
