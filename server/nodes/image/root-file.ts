import { linkSync, statSync } from "node:fs";
import type { Log } from "../../base/lib/log.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { bootFiles } from "./boot-files.ts";
import type { Tree } from "./foreign-tree.ts";
import { verityModule } from "./initrd/initrd-modules.ts";
import { initrdFeaturesPlace } from "./initrd/initrd.ts";
import { type Kernel, presentModules, readsZstd } from "./initrd/kernel.ts";
import type { Manifest } from "./manifest.ts";
import { packSquashfs, type SquashfsJob } from "./squashfs.ts";
import { appendHashTree, findDamage } from "./verity.ts";
import { manifestOf } from "./versions.ts";

type RootFileOptions = Pick<SquashfsJob, "epochSeconds" | "signal" | "environment"> & { log: Log };

type RootFileFields = Pick<Manifest, "squashfsBytes" | "verity" | "initrdFeatures">;

/** Makes `file` a link to the intact root file of a version with these contents. Returns that version, if there is one. */
export async function linkRootFile(
  images: readonly ImageVersion[],
  contentDigest: string,
  file: string,
): Promise<{ image: ImageVersion; fields: RootFileFields & Pick<Manifest, "rootDigest"> } | undefined> {
  for (const image of images) {
    const { squashfs, squashfsBytes = 0, verity, initrdFeatures = [] } = image;
    const manifest = manifestOf(image);
    if (manifest?.contentDigest !== contentDigest || squashfs === undefined || verity === undefined) continue;
    try {
      if ((await findDamage(squashfs, verity, squashfsBytes)) !== undefined) continue;
      linkSync(squashfs, file);
    } catch {
      // The file is gone, or it is on another file system.
      continue;
    }
    const { rootDigest } = manifest;
    return { image, fields: { rootDigest, squashfsBytes, verity, initrdFeatures: [...initrdFeatures] } };
  }
  return undefined;
}

/** Writes the root file of a sealed tree, and returns the manifest's fields that tell the head how nodes can boot it. */
export async function createRootFile(
  tree: Tree,
  kernel: Kernel,
  file: string,
  { epochSeconds, signal, environment, log }: RootFileOptions,
): Promise<RootFileFields> {
  const zstd = readsZstd(tree, kernel, "SQUASHFS_ZSTD");
  await packSquashfs({
    root: tree.root,
    file,
    first: bootFiles(tree),
    epochSeconds,
    zstd,
    signal,
    environment,
  });
  const initrdFeatures = tree.text(initrdFeaturesPlace).split("\n").filter(Boolean);
  const problem = verityProblem(tree, kernel, initrdFeatures);
  if (problem !== undefined)
    log.warn({}, `${problem}, so nodes mount the image's directory, and a root in RAM is not verified`);
  const verity = problem === undefined ? { verity: await appendHashTree(file, signal) } : {};
  return { ...verity, initrdFeatures, squashfsBytes: statSync(file).size };
}

function verityProblem(tree: Tree, kernel: Kernel, features: readonly string[]): string | undefined {
  if (!features.includes("root-file"))
    return "the image's initrd is its own or from an earlier release, and cannot open a root file";
  if (!presentModules(tree, kernel).has(verityModule))
    return `the kernel ${kernel.version} has no module dm-verity (CONFIG_DM_VERITY)`;
  return undefined;
}
