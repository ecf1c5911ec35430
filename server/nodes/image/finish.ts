import {
  chmodSync,
  linkSync,
  lstatSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { recordName } from "../../base/lib/own-names.ts";
import { AppError } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import type { ImageSystem } from "../../state/model/image-system.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { execa } from "../../base/os/execa.ts";
import { listReusablePrograms } from "./boot-files.ts";
import { removeInvalidNames, Tree } from "./foreign-tree.ts";
import { assembleInitrd, commonInitrdPlace } from "./initrd/initrd.ts";
import { installKernel, type Kernel, onlyKernel } from "./initrd/kernel.ts";
import { imageFormatVersion, type Manifest, versionFiles, versionName } from "./manifest.ts";
import { offerToActiveHead } from "./offer.ts";
import { packagesOf } from "./packages.ts";
import { type BuildProgress, packingFrom, sealingFrom } from "./progress.ts";
import { createRootFile } from "./root-file.ts";
import { resetState } from "./adapt/clean-tree.ts";
import { remainingSecrets, removeMachineFiles } from "./adapt/machine-files.ts";
import { offerSignedLoaders } from "./adapt/signed-loaders.ts";
import { connectOverlay, systemOf } from "./adapt/system.ts";
import { waitForStandby } from "./standby.ts";
import { moveTag } from "./tags.ts";
import { sealTree } from "./tree.ts";
import { createImageCatalog } from "./versions.ts";

/** What is known of a version before its tree is looked at. */
export type VersionFacts = Pick<
  Manifest,
  | "name"
  | "architecture"
  | "suite"
  | "source"
  | "additions"
  | "base"
  | "packagesAtMs"
  | "kernelArguments"
  | "inputsDigest"
  | "commonDigest"
  | "node"
>;

export type Finishing = {
  /** Seconds since 1970: no file of the image is younger. */
  epochSeconds: number;
  /** The program that a node's system begins with. */
  init: string;
  /** If true, a listed NIC driver that lacks firmware fails the build. */
  requireFirmware?: boolean;
  log: Log;
  /** Receives a sentence for each kind of file that is removed, and for the secrets that remain. */
  onNote?: ((note: string) => void) | undefined;
  onProgress: (progress: BuildProgress) => void;
  signal: AbortSignal;
  environment: Readonly<Record<string, string | undefined>>;
};

/** Makes a version of the tree in a workspace: everything but its name is there, and on the disk, when this is over. */
export async function finishVersion(
  workspace: string,
  facts: VersionFacts,
  finishing: Finishing,
): Promise<Omit<Manifest, "version">> {
  const { epochSeconds, init, onProgress, signal, environment } = finishing;
  const root = path.join(workspace, versionFiles.root);
  chmodSync(root, 0o755);
  const tree = new Tree(root);
  for (const note of removeInvalidNames(root)) finishing.onNote?.(note);
  resetState(tree);
  for (const note of [...removeMachineFiles(tree, "version"), ...remainingSecrets(tree)])
    finishing.onNote?.(note);
  const kernel = onlyKernel(tree);
  const system = tree.has(commonInitrdPlace) ? await completeTree(tree, kernel, facts, finishing) : undefined;
  listReusablePrograms(tree);
  linkBootFiles(root, workspace);
  if (!tree.has(init)) {
    throw new AppError("invalid", `the init program ${init} is missing from the image`, {
      hint: "set init in image.yaml to another program, or install it in customize.sh",
    });
  }
  const packages = await packagesOf(root, { signal, environment });
  const phase = "normalizing timestamps and computing checksums";
  const measure = await sealTree(
    root,
    epochSeconds,
    (share) => onProgress({ phase, percent: Math.floor(sealingFrom + (packingFrom - sealingFrom) * share) }),
    signal,
  );
  onProgress({ phase: "creating the squashfs image", percent: packingFrom });
  const file = path.join(workspace, versionFiles.squashfs);
  const rootFile = await createRootFile(tree, kernel, file, finishing);
  onProgress({ phase: "flushing to disk", percent: 99 });
  await flushTree(workspace);
  signal.throwIfAborted();
  return {
    ...facts,
    ...(system === undefined
      ? {}
      : { system, kernelArguments: withoutSelinux(facts.kernelArguments, system) }),
    kernelVersion: kernel.version,
    builtAtMs: Date.now(),
    rootDigest: measure.digest,
    bytes: measure.bytes,
    ...rootFile,
    packages,
  };
}

/** Gives a tree with the common initrd its boot files, and returns what its system consists of. */
async function completeTree(
  tree: Tree,
  kernel: Kernel,
  { architecture }: VersionFacts,
  { requireFirmware = false, onProgress, log, signal }: Finishing,
): Promise<ImageSystem> {
  onProgress({ phase: "adding the kernel's modules to the initrd", percent: sealingFrom });
  installKernel(tree, kernel);
  await assembleInitrd(tree, kernel, { architecture, requireFirmware, log, signal });
  connectOverlay(tree);
  offerSignedLoaders(tree);
  return systemOf(tree);
}

/** NFS 4.1 carries no labels, so a policy would deny everything. */
function withoutSelinux(list: readonly string[], { selinux }: ImageSystem): string[] {
  return selinux && !list.some((each) => each.startsWith("selinux=")) ? [...list, "selinux=0"] : [...list];
}

/** Wraps a progress callback so that repeated values are dropped. */
export function changesOnly(
  onProgress: (progress: BuildProgress) => void,
): (progress: BuildProgress) => void {
  let said = "";
  return (progress) => {
    const now = `${progress.percent} ${progress.phase}`;
    if (now !== said) onProgress(progress);
    said = now;
  };
}

/** Turns the workspace into an untagged version in one step. The version gets the name `wanted` unless that is taken. */
export function publishVersion(
  workspace: string,
  built: Omit<Manifest, "version">,
  store: string,
  wanted?: string,
): ImageVersion {
  const directory = path.join(store, built.name);
  const taken = new Set(readdirSync(directory));
  const version =
    wanted === undefined || taken.has(wanted)
      ? versionName(built.builtAtMs, built.inputsDigest, taken)
      : wanted;
  const others = createImageCatalog(store)
    .list()
    .filter(({ name }) => name === built.name);
  const sequence = 1 + Math.max(0, ...others.map((other) => other.sequence ?? 0));
  const manifest: Manifest = { formatVersion: imageFormatVersion, ...built, version, sequence };
  const text = `${JSON.stringify(manifest, undefined, 2)}\n`;
  // The tag is on the disk at once: what it names has to be there before.
  writeFileSync(path.join(workspace, versionFiles.manifest), text, { flush: true });
  // From here on, the manifest is the record.
  rmSync(path.join(workspace, recordName), { force: true });
  renameSync(workspace, path.join(directory, version));
  return storedVersion(store, { name: built.name, version });
}

/** Tags a version as soon as the other head has it too, if there is one. */
export async function tagVersion(
  image: ImageVersion,
  options: { store: string; tag: string | undefined } & Pick<Finishing, "onProgress" | "signal">,
): Promise<ImageVersion> {
  const { store, tag } = options;
  if (tag !== undefined && image.tags.includes(tag)) return image;
  if (await offerToActiveHead(image, options)) return storedVersion(store, image);
  if (tag === undefined) return image;
  await waitForStandby(image, { ...options, tag });
  moveTag(store, image.name, { atMs: Date.now(), tag, version: image.version });
  return storedVersion(store, image);
}

function storedVersion(
  store: string,
  { name, version }: Pick<ImageVersion, "name" | "version">,
): ImageVersion {
  const image = createImageCatalog(store).find(`${name}@${version}`);
  if (image === undefined)
    throw new AppError("internal", `${name}@${version} is missing from the image store after it was built`);
  return image;
}

/** False for what a link in somebody's tree has led out of it. */
function isInside(root: string, place: string): boolean {
  return realpathSync(place).startsWith(`${realpathSync(root)}/`);
}

/** Kernel and initrd under one roof with the root tree, without a second copy. */
function linkBootFiles(root: string, workspace: string): void {
  for (const file of [versionFiles.kernel, versionFiles.initrd]) {
    const source = path.join(root, "boot", file);
    if (lstatSync(source, { throwIfNoEntry: false })?.isFile() !== true || !isInside(root, source)) {
      throw new AppError("invalid", `the image has no /boot/${file}`, {
        hint: "make customize.sh install the kernel as /boot/vmlinuz and the initrd as /boot/initrd.img",
      });
    }
    linkSync(source, path.join(workspace, file));
  }
}

/** A machine that loses its power after the rename must not have a version of empty files. */
export async function flushTree(directory: string): Promise<void> {
  const result = await execa("sync", ["-f", directory], { reject: false, stdin: "ignore" });
  if (result.failed) {
    throw new AppError(
      "environment",
      `cannot flush the new image to disk: ${result.shortMessage ?? "sync failed"}`,
    );
  }
}
