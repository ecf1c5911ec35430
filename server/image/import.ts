import { createHash } from "node:crypto";
import { chmodSync, rmSync } from "node:fs";
import path from "node:path";
import { AppError } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { ImageArchitecture } from "../model/image-architecture.ts";
import type { ImageVersion } from "../model/image.ts";
import { kernelVersionOf } from "./build.ts";
import { prepareArchitecture } from "./cross-build.ts";
import { customizeScript, type ImageDefinition, readDefinition } from "./definition.ts";
import { lastWords } from "./failure.ts";
import { changesOnly, finishVersion, publishVersion } from "./finish.ts";
import { inspectTree } from "./foreign-tree.ts";
import { runInside, shareDefinition, sharedFiles, sharedPlace } from "./inside.ts";
import { type Manifest, versionFiles } from "./manifest.ts";
import { customizeEnvironment } from "./mmdebstrap.ts";
import { inspectNodeBinary } from "./node-binary.ts";
import type { BuildProgress } from "./progress.ts";
import { parseSource, unpack } from "./unpack.ts";
import { openWorkspace, removeWorkspace } from "./workspace.ts";

export type ImportOptions = {
  /** Of the image. */
  name: string;
  /** As the user wrote it: see parseSource. */
  source: string;
  tag: string;
  /** `images/debian-13`: whose dracut module, drivers, agent unit and kernel arguments the tree gets. */
  definitionDirectory: string;
  store: string;
  nodeBinary: string;
  architecture: ImageArchitecture;
  onProgress: (progress: BuildProgress) => void;
  signal: AbortSignal;
  log: Log;
  environment: Readonly<Record<string, string | undefined>>;
};

/** How a tree comes into a workspace, and what of it is known then. */
export type TreeSource = {
  /** For the manifest. */
  description: string;
  /** What the new version keeps from the version that it is a copy of. */
  inherited?: Partial<Pick<Manifest, "additions" | "kernelArguments">>;
  /** Makes `root`, in a workspace that only its owner may enter. */
  bring: (workspace: string, root: string) => Promise<void>;
};

/** Imports a root file system as a new image version, adds what a node needs, and tags it. */
export async function importImage(given: ImportOptions): Promise<ImageVersion> {
  const options = await prepareArchitecture(given);
  const { signal, onProgress, architecture } = options;
  const source = parseSource(options.source);
  return await adoptTree(options, {
    description: options.source,
    bring: async (workspace, root) => {
      onProgress({ phase: "unpacking", percent: 1 });
      await unpack({ source, workspace, root, architecture, signal });
    },
  });
}

/** Creates an image version from any root file system. On failure the image store is unchanged. */
export async function adoptTree(
  options: Omit<ImportOptions, "source">,
  source: TreeSource,
): Promise<ImageVersion> {
  const { signal, store, name } = options;
  const definition = readDefinition(options.definitionDirectory);
  const node = await inspectNodeBinary(options.nodeBinary, options.architecture);
  const kernelOf = kernelVersionOf(definition, options);
  const workspace = await openWorkspace(store, name);
  try {
    chmodSync(workspace, 0o700);
    const root = path.join(workspace, versionFiles.root);
    await source.bring(workspace, root);
    signal.throwIfAborted();
    const system = checkTree(root, definition, options);
    await customize(workspace, root, definition, kernelOf, options);
    const built = await finishVersion(
      workspace,
      {
        name,
        architecture: options.architecture,
        suite: system,
        source: source.description,
        kernelArguments: [...definition.kernelArguments],
        ...source.inherited,
        inputsDigest: "",
        node,
      },
      {
        ...options,
        init: definition.init,
        onProgress: changesOnly(options.onProgress),
        // Times stay: compiled Python and others compare them.
        epochSeconds: Math.floor(Date.now() / 1000),
      },
    );
    chmodSync(workspace, 0o755);
    const inputsDigest = createHash("sha256").update(`tree ${built.rootDigest}\n`).digest("hex");
    const version = publishVersion(workspace, { ...built, inputsDigest }, options);
    options.log.info(
      { image: name, version: version.version },
      "image version created from a root file system",
    );
    return version;
  } catch (error) {
    await removeWorkspace(workspace);
    if (signal.aborted) {
      throw new AppError("unavailable", "interrupted; the partial image version was removed", {
        cause: error,
      });
    }
    throw error;
  }
}

function checkTree(
  root: string,
  definition: ImageDefinition,
  { architecture }: Pick<ImportOptions, "architecture">,
): string {
  const tree = inspectTree(root, definition);
  const lacks = [...tree.lacks];
  if (tree.architecture !== undefined && tree.architecture !== architecture) {
    lacks.push({
      path: ["its programs"],
      message: `built for ${tree.architecture}, expected ${architecture}`,
    });
  }
  if (lacks.length > 0) {
    throw new AppError(
      "invalid",
      `a node cannot boot this root file system (operating system: ${tree.system})`,
      {
        faults: lacks,
        hint: "fix these problems in the source, then import it again",
      },
    );
  }
  return tree.system;
}

/** The definition's customize.sh, inside the tree: it puts in the runtime and what starts the agent, and makes or brings the initrd. */
async function customize(
  workspace: string,
  root: string,
  definition: ImageDefinition,
  kernelOf: ImageVersion | undefined,
  { definitionDirectory, nodeBinary, signal, onProgress, environment, log }: Omit<ImportOptions, "source">,
): Promise<void> {
  onProgress({ phase: "building the initrd", percent: 40 });
  const shared = path.join(workspace, ".shared");
  shareDefinition(shared, { definitionDirectory, nodeBinary, kernelTree: kernelOf?.root });
  const given = {
    definition,
    nodeBinary: `${sharedPlace}/${sharedFiles.node}`,
    ...(kernelOf === undefined ? {} : { kernelTree: `${sharedPlace}/${sharedFiles.kernelTree}` }),
  };
  const result = await runInside(
    {
      root,
      shared,
      command: [`${sharedPlace}/${sharedFiles.definition}/${customizeScript}`, "/"],
      network: false,
      terminal: false,
      path: environment["PATH"],
      environment: {
        ...customizeEnvironment(given),
        IMPORTED: "1",
        // It may make no device nodes; the kernel has the two that an initrd begins with.
        DRACUT_NO_MKNOD: "1",
      },
    },
    { all: true, stdin: "ignore", cancelSignal: signal },
  );
  signal.throwIfAborted();
  rmSync(shared, { recursive: true });
  if (result.failed) {
    const words = lastWords(result.all.split("\n")).map((line) => `  ${line}`);
    throw new AppError(
      "invalid",
      ["customize.sh failed to prepare the root file system for booting:", ...words].join("\n"),
    );
  }
  for (const warning of result.all.match(/(?<=^W: )NIC driver .*/gm) ?? []) log.warn({}, warning);
}
