import { type Command, InvalidArgumentError } from "commander";
import { findDefinition, noSuchDefinition } from "../../../nodes/image/find-definition.ts";
import { hostArchitecture, type ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { currentTag, isTagName } from "../../../state/model/image-reference.ts";
import type { Mirrors } from "../../../state/model/mirrors.ts";
import { imageDefinitions, pinnedNode } from "../../../paths.ts";
import { architectureFlag } from "./architecture-flag.ts";
import { imageStoreOf } from "./image-store.ts";
import { addMirrorFlag, type MirrorFlag, mirrorSettings } from "./mirror-flag.ts";
import type { Run } from "../../run.ts";

/** Flags shared by the commands that create an image version. */
export type NodeImageFlags = MirrorFlag & {
  tag?: string;
  architecture?: ImageArchitecture;
  nodeBinary?: string;
  imageStore?: string;
};

export function addNodeImageFlags(command: Command): Command {
  return addMirrorFlag(command)
    .option("--tag <name>", "tag for the new version (default: current)", tagOf)
    .option(
      "--architecture <name>",
      "amd64 or arm64 (default: the architecture of this machine)",
      architectureFlag,
    )
    .option(
      "--node-binary <file>",
      "Node.js binary that runs the agent on the nodes; must match --architecture (default: the one that Provision runs on, or the same version from npm for another architecture)",
    )
    .option("--image-store <directory>", "image store (default: imageStore in the configuration)");
}

function tagOf(value: string): string {
  if (isTagName(value)) return value;
  throw new InvalidArgumentError(
    "Expected up to 32 lower-case letters, digits and hyphens, starting with a letter and not ending with a hyphen, such as canary.",
  );
}

export type NodeImageSettings = {
  store: string;
  nodeBinary: string;
  architecture: ImageArchitecture;
  tag: string;
  environment: Readonly<Record<string, string | undefined>>;
  mirrors: Mirrors;
};

/** Resolves the flags. */
export function flagSettings(run: Run<NodeImageFlags>, mirrors = mirrorSettings(run)): NodeImageSettings {
  const { options, context } = run;
  return {
    store: options.imageStore ?? imageStoreOf(run),
    nodeBinary: options.nodeBinary ?? pinnedNode,
    architecture: options.architecture ?? hostArchitecture,
    tag: options.tag ?? currentTag,
    environment: context.env,
    mirrors,
  };
}

/**
 * Resolves the flags and `definition`, a directory under images/.
 * @throws AppError "not-found" if there is no such definition
 */
export function nodeImageSettings(
  run: Run<NodeImageFlags>,
  definition: string,
  mirrors?: Mirrors,
): NodeImageSettings & { definitionDirectory: string } {
  const definitionDirectory = findDefinition(imageDefinitions, definition);
  if (definitionDirectory === undefined) throw noSuchDefinition(definition, [imageDefinitions]);
  return { definitionDirectory, ...flagSettings(run, mirrors) };
}
