import { createHash } from "node:crypto";
import { chmodSync } from "node:fs";
import path from "node:path";
import { AppError } from "../../../base/lib/errors.ts";
import { systemNotes } from "../../../state/model/image-system.ts";
import { imageDefinitions } from "../../../paths.ts";
import { accountsOf, keepIds } from "../account-ids.ts";
import { adaptTree, lenderName } from "../adapt/adapt.ts";
import { removeMachineFiles } from "../adapt/machine-files.ts";
import { type BuildOptions, type BuildResult, buildVersion } from "../build.ts";
import { checkPackageManager } from "./check-base.ts";
import type { ContainerReference } from "./container-reference.ts";
import { resolveContainer, resolveLayout } from "./container-source.ts";
import { readDefinition, systemdInit } from "../definition.ts";
import type { DerivedDefinition } from "./derived-definition.ts";
import { distributionOf } from "../distribution.ts";
import { editTree } from "./edit-tree.ts";
import { changesOnly, finishVersion } from "../finish.ts";
import { Tree } from "../foreign-tree.ts";
import { commonFilesDigest, describeFiles } from "../inputs.ts";
import { type Manifest, versionFiles } from "../manifest.ts";
import { inspectNodeBinary } from "../node-binary.ts";
import { packageDatabaseTime, packageManagerOf } from "../packages.ts";
import { type BuildProgress, sealingFrom } from "../progress.ts";
import { unpack } from "../unpack.ts";
import { privateFilesOf } from "./private-files.ts";

/** An image version to build from a container image. */
export type ContainerBuild = {
  name: string;
  container: ContainerReference;
  definition: DerivedDefinition;
  /** Recorded in the manifest. `definition` already includes them. */
  additions: Manifest["additions"];
};

export type ContainerOptions = Omit<BuildOptions, "definitionDirectory">;

/** Increases when the same inputs produce a different image than before. */
const builderVersion = 2;

/**
 * Builds a version from a container image and tags it. If a version with identical inputs exists, tags that version instead.
 * The packages come first, because they bring the kernel and systemd. The files and the script come last, so that they can undo
 * anything that Provision has set up.
 */
export async function buildFromContainer(
  build: ContainerBuild,
  options: ContainerOptions,
): Promise<BuildResult> {
  const { name, container, definition, additions } = build;
  const { architecture, signal } = options;
  const inputsDigest = await containerBuildDigest(build, options);
  const onProgress = changesOnly(options.onProgress);
  const between = (from: number, to: number): ContainerOptions => ({
    ...options,
    onProgress: ({ phase, percent }: BuildProgress) =>
      onProgress({ phase, percent: Math.floor(from + ((to - from) * percent) / 100) }),
  });
  const notes: string[] = [];
  const result = await buildVersion(name, inputsDigest, options, async (workspace) => {
    const root = path.join(workspace, versionFiles.root);
    // Until the build ends, the tree contains the keys that packages generate.
    chmodSync(workspace, 0o700);
    onProgress({ phase: `unpacking ${definition.from}`, percent: 0 });
    const { source, description } = await resolveContainer(container, options);
    notes.push(...(await unpack({ source, workspace, root, architecture, signal })));
    checkPackageManager({ root, reference: definition.from }, definition);
    const upgrades = options.isUpdate === true && packageManagerOf(root) !== "none";
    const packagesAtMs = upgrades ? Date.now() : packageDatabaseTime(root);
    const edit = { name, definition, baseName: name };
    await editTree(workspace, { ...edit, mode: "install", upgrades }, between(5, 70));
    // This follows the installation, because the package manager may need a key of the source.
    notes.push(...removeMachineFiles(new Tree(root), "source"));
    notes.push(...(await adaptTree(root, between(55, 80))));
    // The script must see the final IDs.
    notes.push(...keepIds(new Tree(root), { ...options, name }, () => false).notes);
    const before = accountsOf(new Tree(root));
    await editTree(workspace, { ...edit, mode: "customize" }, between(80, sealingFrom));
    if ((await containerBuildDigest(build, options)) !== inputsDigest) {
      throw new AppError("conflict", `${definition.directory ?? definition.from} changed during the build`, {
        hint: "run the build again",
      });
    }
    const { kernelArguments } = readDefinition(path.join(imageDefinitions, lenderName));
    const built = await finishVersion(
      workspace,
      {
        name,
        architecture,
        suite: distributionOf(new Tree(root)).name,
        source: `from ${description}`,
        packagesAtMs,
        ...(additions === undefined ? {} : { additions }),
        kernelArguments: [...kernelArguments, ...definition.kernelArguments],
        inputsDigest,
        node: await inspectNodeBinary(options.nodeBinary, architecture),
      },
      // File times are kept, because Python compares them with those of its compiled files.
      {
        ...options,
        onProgress,
        edit: { kind: "definition", before },
        init: systemdInit,
        epochSeconds: Math.floor(Date.now() / 1000),
      },
    );
    if (built.system !== undefined) notes.push(...systemNotes(built.system));
    return built;
  });
  for (const note of notes) options.onNote?.(note);
  return result;
}

/** Returns the SHA-256 of everything that goes into the version, except what registries and repositories offer. It uses no network. */
export async function containerBuildDigest(
  { container, definition, additions }: ContainerBuild,
  { architecture, nodeBinary }: Pick<BuildOptions, "architecture" | "nodeBinary">,
): Promise<string> {
  const { directory, addedFiles: _paths, ...fields } = definition;
  const layout = container.kind === "layout" ? resolveLayout(container, architecture).description : "";
  const node = await inspectNodeBinary(nodeBinary, architecture);
  return createHash("sha256")
    .update(
      JSON.stringify([
        builderVersion,
        architecture,
        node.sha256,
        commonFilesDigest(),
        layout,
        fields,
        additions,
      ]),
    )
    .update(directory === undefined ? "" : describeFiles(directory, privateFilesOf(directory)))
    .digest("hex");
}
