import { createHash } from "node:crypto";
import { chmodSync } from "node:fs";
import path from "node:path";
import { AppError } from "../../../base/lib/errors.ts";
import { type ImageVersion, referenceOf } from "../../../state/model/image.ts";
import { accountsOf, keepIds } from "../account-ids.ts";
import { chosenIds, type Edit } from "../chosen-ids.ts";
import { replaceRuntime, separateRuntime } from "../adapt/runtime.ts";
import { ancestryOf } from "../ancestry.ts";
import { type BuildOptions, type BuildResult, buildVersion } from "../build.ts";
import { checkDrivers, checkPackageManager } from "./check-base.ts";
import { systemdInit } from "../definition.ts";
import { type DerivedDefinition, noChanges } from "./derived-definition.ts";
import { editTree } from "./edit-tree.ts";
import { changesOnly, finishVersion } from "../finish.ts";
import { resolveInside, Tree } from "../foreign-tree.ts";
import { describeFiles } from "../inputs.ts";
import { type Manifest, versionFiles } from "../manifest.ts";
import { isOldNode } from "../node-binary.ts";
import { previousVersion } from "../recipe.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";
import { copyRoot } from "../workspace.ts";
import { ownPackages, packagesToInstall } from "./packages-to-install.ts";
import { privateFilesOf } from "./private-files.ts";

/** An image version to build on top of `base`. */
export type Derivation = {
  name: string;
  base: ImageVersion;
  definition: DerivedDefinition;
  /** Recorded in the manifest. `definition` already includes them. */
  additions: Manifest["additions"];
  /** If true, the result is `base` itself with upgraded packages and Node.js, and keeps its source. */
  upgrades?: boolean;
};

type DeriveOptions = Omit<BuildOptions, "definitionDirectory" | "isolated">;

/** Increases when the same inputs produce a different image than before. */
const builderVersion = 2;

/** Builds a version from a copy of its base and tags it. If a version with identical inputs exists, tags that version instead. */
export async function deriveImage(derivation: Derivation, options: DeriveOptions): Promise<BuildResult> {
  const { name, base, definition, additions, upgrades = false } = derivation;
  checkBase(derivation);
  const inputsDigest = derivationDigest(derivation);
  const onProgress = changesOnly(options.onProgress);
  return await buildVersion(name, inputsDigest, options, async (workspace) => {
    const parent = (options.force ? undefined : versionToExtend(derivation, options)) ?? base;
    const manifest = manifestOf(parent);
    if (manifest === undefined)
      throw new AppError("not-found", `the base image ${referenceOf(parent)} has been removed`);
    const origin = upgrades
      ? { ...(base.source !== undefined && { source: base.source }), packagesAtMs: Date.now() }
      : {
          source: `from ${referenceOf(base)}`,
          base: { from: definition.from, reference: referenceOf(base) },
          packagesAtMs: ancestryOf(base, createImageCatalog(options.store)).packagesAtMs,
        };
    // Until the build ends, the tree contains the keys that packages generate.
    chmodSync(workspace, 0o700);
    onProgress({ phase: `copying ${referenceOf(parent)}`, percent: 0 });
    const tree = new Tree(path.join(workspace, versionFiles.root));
    await copyRoot(parent, tree.root, options.signal);
    let node = await separateRuntime(tree, manifest.node, options);
    if (upgrades && isOldNode(node)) node = await replaceRuntime(tree, node, options);
    let edit: Edit = upgrades ? { kind: "upgrade", before: accountsOf(tree) } : { kind: "definition", base };
    const extended = parent === base ? undefined : manifest;
    const packages = upgrades ? [] : await packagesToInstall(definition, additions, extended, options.onNote);
    const run = { name, definition: { ...definition, packages }, baseName: base.name, upgrades };
    let reached = 0;
    const controls: DeriveOptions = {
      ...options,
      onProgress: ({ phase, percent }) =>
        onProgress({ phase, percent: (reached = Math.max(reached, percent)) }),
    };
    if ((definition.script ?? definition.files) === undefined)
      await editTree(workspace, { ...run, mode: "derive" }, controls);
    else {
      await editTree(workspace, { ...run, mode: "install" }, controls);
      // The script must see the final IDs, because it may write them into files.
      const image = { ...options, name };
      for (const note of keepIds(tree, image, chosenIds(tree, edit, image)).notes) options.onNote?.(note);
      edit = { ...edit, before: accountsOf(tree) };
      await editTree(workspace, { ...run, mode: "customize" }, controls);
    }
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
        parent,
        edit,
        init: resolveInside(base.root, systemdInit) === undefined ? "/sbin/init" : systemdInit,
        // File times are kept, because Python compares them with those of its compiled files.
        epochSeconds: Math.floor(Date.now() / 1000),
      },
    );
    return built;
  });
}

/** Returns the image's last version if it lacks only some packages. Those that it has then need no second installation. */
function versionToExtend(derivation: Derivation, options: DeriveOptions): ImageVersion | undefined {
  const { name, definition, additions } = derivation;
  const previous = previousVersion(name, options);
  // A script must run after all packages, and only once.
  if (previous === undefined || additions === undefined || definition.script !== undefined) return undefined;
  const earlier = manifestOf(previous)?.additions;
  const added = earlier?.packages ?? [];
  const own = ownPackages(definition, additions);
  const before = {
    ...derivation,
    definition: { ...definition, packages: [...own, ...added] },
    additions: earlier,
  };
  const isPart = added.every((entry) => additions.packages.includes(entry));
  return isPart && derivationDigest(before) === previous.inputsDigest ? previous : undefined;
}

/** Creates a copy of a version in which its own package manager has upgraded all packages. */
export function upgradeCopy(base: ImageVersion, options: DeriveOptions): Promise<BuildResult> {
  const definition = { ...noChanges, from: referenceOf(base) };
  const additions = manifestOf(base)?.additions;
  return deriveImage({ name: base.name, base, definition, additions, upgrades: true }, options);
}

/** Returns the SHA-256 of everything that goes into a derived version, except the contents of remote repositories. */
export function derivationDigest({ base, definition, additions }: Derivation): string {
  const { directory, addedFiles: _paths, ...fields } = definition;
  return createHash("sha256")
    .update(JSON.stringify([builderVersion, referenceOf(base), base.builtAtMs, fields, additions]))
    .update(directory === undefined ? "" : describeFiles(directory, privateFilesOf(directory)))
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
