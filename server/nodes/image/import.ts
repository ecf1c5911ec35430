import { createHash } from "node:crypto";
import { chmodSync } from "node:fs";
import path from "node:path";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { AppError } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import type { ImageArchitecture } from "../../state/model/image-architecture.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import type { Mirrors } from "../../state/model/mirrors.ts";
import { systemNotes } from "../../state/model/image-system.ts";
import { adaptTree } from "./adapt/adapt.ts";
import { removeMachineFiles } from "./adapt/machine-files.ts";
import { kernelVersionOf } from "./build.ts";
import { prepareArchitecture } from "./cross-build.ts";
import { customizeScript, type ImageDefinition, readDefinition } from "./definition.ts";
import { distributionOf } from "./distribution.ts";
import { mirroredSource } from "./edit/container-source.ts";
import { lastWords } from "./failure.ts";
import { changesOnly, finishVersion, publishVersion } from "./finish.ts";
import { accountsOf } from "./account-ids.ts";
import { separateRuntime } from "./adapt/runtime.ts";
import { tagVersion } from "./tagging.ts";
import { Tree } from "./foreign-tree.ts";
import { runInside, shareDefinition, sharedFiles, sharedPlace } from "./inside.ts";
import { type Manifest, versionFiles } from "./manifest.ts";
import { customizeEnvironment } from "./mmdebstrap.ts";
import { inspectNodeBinary } from "./node-binary.ts";
import { packageDatabaseTime } from "./packages.ts";
import type { BuildProgress } from "./progress.ts";
import { checkTree } from "./adapt/tree-check.ts";
import { parseSource, unpack } from "./unpack.ts";
import { openWorkspace, removeWorkspace, requireRootFilePrograms } from "./workspace.ts";

export type ImportOptions = {
  /** Of the image. */
  name: string;
  /** As the user wrote it: see parseSource. */
  source: string;
  tag: string;
  /** The definition that supplies the kernel arguments and drivers. If it has `kernelOf`, its customize.sh prepares the tree. */
  definitionDirectory: string;
  store: string;
  nodeBinary: string;
  architecture: ImageArchitecture;
  onProgress: (progress: BuildProgress) => void;
  /** Receives a sentence for each change to the tree, or property of it, that an administrator would not expect. */
  onNote?: (note: string) => void;
  signal: AbortSignal;
  log: Log;
  environment: Readonly<Record<string, string | undefined>>;
  mirrors?: Mirrors;
};

/** How a tree comes into a workspace, and what of it is known then. */
export type TreeSource = {
  /** For the manifest. */
  description: string;
  /** The version that the tree is a copy of. */
  parent?: ImageVersion;
  /** The new version keeps these fields of its parent. */
  inherited?: Partial<Pick<Manifest, "additions" | "kernelArguments" | "base" | "packagesAtMs">>;
  /** Creates the tree, in a workspace that only its owner may enter, and prepares it for nodes. Returns its runtime. */
  bring: (tree: Tree, definition: ImageDefinition, notes: string[]) => Promise<Manifest["node"]>;
};

/** Imports a root file system as a new image version, adds what a node needs, and tags it. */
export async function importImage(given: ImportOptions): Promise<ImageVersion> {
  const options = await prepareArchitecture(given);
  const { signal, onProgress, architecture } = options;
  const source = (await mirroredSource(options.source, options)) ?? parseSource(options.source);
  const node = await inspectNodeBinary(options.nodeBinary, architecture);
  const kernelOf = kernelVersionOf(readDefinition(options.definitionDirectory), options);
  return await adoptTree(options, {
    description: options.source,
    bring: async (tree, definition, notes) => {
      const { root } = tree;
      const workspace = path.dirname(root);
      onProgress({ phase: "unpacking", percent: 1 });
      const leftOut = await unpack({ source, workspace, root, architecture, signal });
      // These notes come at once, because a file system that was left out can be why the import fails.
      for (const note of leftOut) options.onNote?.(note);
      notes.push(...removeMachineFiles(tree, "source"));
      signal.throwIfAborted();
      if (definition.dracut === undefined) await customize(workspace, definition, kernelOf, options);
      else notes.push(...(await adaptFor(tree, definition, options)));
      return await separateRuntime(tree, node, options);
    },
  });
}

/** Gives a tree with a kernel and systemd what a node needs, and returns notes. */
export function adaptFor(
  { root }: Tree,
  { dracut }: ImageDefinition,
  options: Omit<ImportOptions, "source" | "name">,
): Promise<string[]> {
  const onProgress = changesOnly(options.onProgress);
  return adaptTree(root, {
    ...options,
    drivers: dracut?.drivers ?? [],
    onProgress: ({ phase, percent }) => onProgress({ phase, percent: Math.floor(10 + percent * 0.8) }),
  });
}

/** Creates an image version from any root file system. On failure the image store is unchanged. */
export async function adoptTree(
  options: Omit<ImportOptions, "source">,
  source: TreeSource,
): Promise<ImageVersion> {
  const { signal, store, name } = options;
  const onProgress = changesOnly(options.onProgress);
  const definition = readDefinition(options.definitionDirectory);
  const { parent } = source;
  requireRootFilePrograms(options.environment);
  const workspace = await openWorkspace(store, name);
  let version: ImageVersion;
  try {
    chmodSync(workspace, 0o700);
    const root = path.join(workspace, versionFiles.root);
    const notes: string[] = [];
    const node = await source.bring(new Tree(root), definition, notes);
    signal.throwIfAborted();
    const built = await finishVersion(
      workspace,
      {
        name,
        architecture: options.architecture,
        suite: distributionOf(new Tree(root)).name,
        source: source.description,
        kernelArguments: [...definition.kernelArguments],
        packagesAtMs: packageDatabaseTime(root),
        ...source.inherited,
        inputsDigest: "",
        node,
      },
      {
        ...options,
        init: definition.init,
        parent,
        keepsTimes: parent !== undefined,
        edit:
          parent === undefined
            ? { kind: "import" }
            : { kind: "shell", before: accountsOf(new Tree(parent.root)) },
        onProgress,
        onNote: (note) => notes.push(note),
        // Times stay: compiled Python and others compare them.
        epochSeconds: Math.floor(Date.now() / 1000),
      },
    );
    const inputsDigest = createHash("sha256").update(`tree ${built.rootDigest}\n`).digest("hex");
    version = publishVersion(workspace, { ...built, inputsDigest }, store);
    options.log.info(
      { image: name, version: version.version },
      "image version created from a root file system",
    );
    for (const note of [...notes, ...(built.system === undefined ? [] : systemNotes(built.system))])
      options.onNote?.(note);
  } catch (error) {
    await removeWorkspace(workspace);
    if (signal.aborted) {
      throw new AppError("unavailable", "interrupted; the partial image version was removed", {
        cause: error,
      });
    }
    throw error;
  }
  return await tagVersion({ version }, { ...options, onProgress });
}

/** Runs the definition's customize.sh inside the tree. It installs the agent's runtime, an init, and the kernel of another image. */
async function customize(
  workspace: string,
  definition: ImageDefinition,
  kernelOf: ImageVersion | undefined,
  {
    definitionDirectory,
    nodeBinary,
    signal,
    architecture,
    onProgress,
    environment,
  }: Omit<ImportOptions, "source">,
): Promise<void> {
  const root = path.join(workspace, versionFiles.root);
  checkTree(new Tree(root), definition, architecture);
  onProgress({ phase: "adding the agent and the kernel", percent: 40 });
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
      environment: customizeEnvironment(given),
    },
    { all: true, stdin: "ignore", cancelSignal: signal },
  );
  signal.throwIfAborted();
  removeTreeSync(shared);
  if (result.failed) {
    const words = lastWords(result.all.split("\n")).map((line) => `  ${line}`);
    throw new AppError(
      "invalid",
      ["customize.sh failed to prepare the root file system for booting:", ...words].join("\n"),
    );
  }
}
