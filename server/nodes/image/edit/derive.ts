import { createHash } from "node:crypto";
import { chmodSync } from "node:fs";
import path from "node:path";
import { AppError } from "../../../base/lib/errors.ts";
import { type ImageVersion, referenceOf } from "../../../state/model/image.ts";
import { nodePlaces } from "../adapt/lend.ts";
import { ancestryOf } from "../ancestry.ts";
import { type BuildOptions, type BuildResult, buildVersion } from "../build.ts";
import { checkDrivers, checkPackageManager } from "./check-base.ts";
import { systemdInit } from "../definition.ts";
import { type DerivedDefinition, noChanges } from "./derived-definition.ts";
import { editTree } from "./edit-tree.ts";
import { changesOnly, finishVersion } from "../finish.ts";
import { resolveInside, Tree } from "../foreign-tree.ts";
import { describeFiles, fileDigest } from "../inputs.ts";
import { type Manifest, versionFiles } from "../manifest.ts";
import { inspectNodeBinary, isOldNode } from "../node-binary.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";
import { copyRoot } from "../workspace.ts";

/** An image version to build on top of `base`. */
export type Derivation = {
  name: string;
  base: ImageVersion;
  definition: DerivedDefinition;
  /** Recorded in the manifest. `definition` already includes them. */
  additions: Manifest["additions"];
  /** If set, the result is `base` itself with upgraded packages and this Node.js, and keeps its source. */
  upgrade?: { nodeBinary: string };
};

type DeriveOptions = Omit<BuildOptions, "definitionDirectory" | "nodeBinary" | "architecture" | "isolated">;

/** Increases when the same inputs produce a different image than before. */
const builderVersion = 1;

/** Builds a version from a copy of its base and tags it. If a version with identical inputs exists, tags that version instead. */
export async function deriveImage(derivation: Derivation, options: DeriveOptions): Promise<BuildResult> {
  const { name, base, definition, additions, upgrade } = derivation;
  const upgrades = upgrade !== undefined;
  checkBase(derivation);
  const inputsDigest = derivationDigest(derivation);
  const onProgress = changesOnly(options.onProgress);
  return await buildVersion(name, inputsDigest, options, async (workspace) => {
    const manifest = manifestOf(base);
    if (manifest === undefined)
      throw new AppError("not-found", `the base image ${referenceOf(base)} has been removed`);
    const origin = upgrades
      ? { ...(base.source !== undefined && { source: base.source }), packagesAtMs: Date.now() }
      : {
          source: `from ${referenceOf(base)}`,
          base: { from: definition.from, reference: referenceOf(base) },
          packagesAtMs: ancestryOf(base, createImageCatalog(options.store)).packagesAtMs,
        };
    // Until the build ends, the tree contains the keys that packages generate.
    chmodSync(workspace, 0o700);
    onProgress({ phase: `copying ${referenceOf(base)}`, percent: 0 });
    await copyRoot(base, path.join(workspace, versionFiles.root), options.signal);
    const tree = new Tree(path.join(workspace, versionFiles.root));
    const node = upgrades ? await upgradeNode(tree, manifest, upgrade.nodeBinary) : manifest.node;
    await editTree(
      workspace,
      { mode: "derive", name, definition, baseName: base.name, upgrades },
      { ...options, onProgress },
    );
    if (derivationDigest(derivation) !== inputsDigest) {
      throw new AppError("conflict", `${definition.directory} changed during the build`, {
        hint: "run the build again",
      });
    }
    const built = await finishVersion(
      workspace,
      {
        name,
        architecture: base.architecture,
        suite: manifest.suite,
        ...origin,
        ...(additions === undefined ? {} : { additions }),
        kernelArguments: [...base.kernelArguments, ...definition.kernelArguments],
        inputsDigest,
        node,
      },
      {
        ...options,
        onProgress,
        init: resolveInside(base.root, systemdInit) === undefined ? "/sbin/init" : systemdInit,
        // File times are kept, because Python compares them with those of its compiled files.
        epochSeconds: Math.floor(Date.now() / 1000),
      },
    );
    chmodSync(workspace, 0o755);
    return built;
  });
}

/** Creates a copy of a version in which its own package manager has upgraded all packages. */
export function upgradeCopy(
  base: ImageVersion,
  options: DeriveOptions & { nodeBinary: string },
): Promise<BuildResult> {
  const definition = { ...noChanges, from: referenceOf(base) };
  const additions = manifestOf(base)?.additions;
  return deriveImage(
    { name: base.name, base, definition, additions, upgrade: { nodeBinary: options.nodeBinary } },
    options,
  );
}

/** Replaces an old Node.js, which no package manager does, and returns the tree's runtime. A program that the site has put there stays. */
export async function upgradeNode(
  tree: Tree,
  { node, architecture }: Pick<Manifest, "node" | "architecture">,
  nodeBinary: string,
): Promise<Manifest["node"]> {
  if (!isOldNode(node)) return node;
  for (const place of nodePlaces) {
    const file = tree.file(place);
    if (file === undefined || (await fileDigest(file)) !== node.sha256) continue;
    tree.copy(nodeBinary, place, 0o755);
    return await inspectNodeBinary(nodeBinary, architecture);
  }
  // The recorded version does not describe the site's own program.
  return { sha256: node.sha256 };
}

/** Returns the SHA-256 of everything that goes into a derived version, except the contents of remote repositories. */
export function derivationDigest({ base, definition, additions }: Derivation): string {
  const { directory, ...fields } = definition;
  return createHash("sha256")
    .update(JSON.stringify([builderVersion, referenceOf(base), base.builtAtMs, fields, additions]))
    .update(directory === undefined ? "" : describeFiles(directory))
    .digest("hex");
}

/** @throws AppError if the base image lacks a program that the definition needs */
export function checkBase({ base, definition }: Derivation): void {
  const tree = {
    root: base.root,
    reference: referenceOf(base),
    ...(base.source === undefined ? { builtAs: base.name } : {}),
  };
  checkPackageManager(tree, definition);
  checkDrivers(tree, definition);
}
