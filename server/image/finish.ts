import {
  chmodSync,
  existsSync,
  linkSync,
  lstatSync,
  readdirSync,
  realpathSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { execa } from "execa";
import { AppError } from "../lib/errors.ts";
import type { ImageVersion } from "../model/image.ts";
import { resolveInside } from "./foreign-tree.ts";
import { imageFormatVersion, type Manifest, versionFiles, versionName } from "./manifest.ts";
import { packagesOf } from "./packages.ts";
import { type BuildProgress, packingFrom, sealingFrom } from "./progress.ts";
import { packSquashfs } from "./squashfs.ts";
import { moveTag } from "./tags.ts";
import { sealTree } from "./tree.ts";
import { createImageCatalog } from "./versions.ts";

/** What is known of a version before its tree is looked at. */
export type VersionFacts = Pick<
  Manifest,
  "name" | "architecture" | "suite" | "source" | "additions" | "kernelArguments" | "inputsDigest" | "node"
>;

export type Finishing = {
  /** Seconds since 1970: no file of the image is younger. */
  epochSeconds: number;
  /** The program that a node's system begins with. */
  init: string;
  onProgress: (progress: BuildProgress) => void;
  signal: AbortSignal;
  environment: Readonly<Record<string, string | undefined>>;
};

/** Makes a version of the tree in a workspace: everything but its name is there, and on the disk, when this is over. */
export async function finishVersion(
  workspace: string,
  facts: VersionFacts,
  { epochSeconds, init, onProgress, signal, environment }: Finishing,
): Promise<Omit<Manifest, "version">> {
  const root = path.join(workspace, versionFiles.root);
  chmodSync(root, 0o755);
  const kernelVersion = linkBootFiles(root, workspace);
  if (resolveInside(root, init) === undefined) {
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
  const squashfsBytes = await packSquashfs({ root, file, epochSeconds, signal, environment });
  onProgress({ phase: "flushing to disk", percent: 99 });
  await flush(workspace);
  signal.throwIfAborted();
  return {
    ...facts,
    kernelVersion,
    builtAtMs: Date.now(),
    rootDigest: measure.digest,
    bytes: measure.bytes,
    squashfsBytes,
    packages,
  };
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

/** From one moment to the next the workspace is a version, and then the tagged one. */
export function publishVersion(
  workspace: string,
  built: Omit<Manifest, "version">,
  { store, tag }: { store: string; tag: string | undefined },
): ImageVersion {
  const directory = path.join(store, built.name);
  const version = versionName(built.builtAtMs, built.inputsDigest, new Set(readdirSync(directory)));
  const manifest: Manifest = { formatVersion: imageFormatVersion, ...built, version };
  const text = `${JSON.stringify(manifest, undefined, 2)}\n`;
  // The tag is on the disk at once: what it names has to be there before.
  writeFileSync(path.join(workspace, versionFiles.manifest), text, { flush: true });
  renameSync(workspace, path.join(directory, version));
  if (tag !== undefined) moveTag(store, built.name, { atMs: built.builtAtMs, tag, version });
  return storedVersion(store, { name: built.name, version });
}

export function storedVersion(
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

/** Kernel and initrd under one roof with the root tree, without a second copy; gives the kernel's version. */
function linkBootFiles(root: string, workspace: string): string {
  for (const file of [versionFiles.kernel, versionFiles.initrd]) {
    const source = path.join(root, "boot", file);
    if (lstatSync(source, { throwIfNoEntry: false })?.isFile() !== true || !isInside(root, source)) {
      throw new AppError("invalid", `the image has no /boot/${file}`, {
        hint: "make customize.sh install the kernel as /boot/vmlinuz and the initrd as /boot/initrd.img",
      });
    }
    linkSync(source, path.join(workspace, file));
  }
  const modules = path.join(root, "usr/lib/modules");
  const versions = existsSync(modules) && isInside(root, modules) ? readdirSync(modules) : [];
  const [kernelVersion] = versions;
  if (kernelVersion === undefined || versions.length > 1) {
    throw new AppError(
      "invalid",
      `expected exactly one kernel in the image's /usr/lib/modules, found ${versions.length}`,
      {
        hint: "check the kernel packages in image.yaml",
      },
    );
  }
  return kernelVersion;
}

/** A machine that loses its power after the rename must not have a version of empty files. */
async function flush(directory: string): Promise<void> {
  const result = await execa("sync", ["-f", directory], { reject: false, stdin: "ignore" });
  if (result.failed) {
    throw new AppError(
      "environment",
      `cannot flush the new image to disk: ${result.shortMessage ?? "sync failed"}`,
    );
  }
}
