import { linkSync, statSync } from "node:fs";
import type { Log } from "../../base/lib/log.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { bootFiles } from "./boot-files.ts";
import type { Tree } from "./foreign-tree.ts";
import { verityModule } from "./initrd/initrd-modules.ts";
import { initrdFeaturesPlace } from "./initrd/initrd.ts";
import { type Kernel, presentModules, readsZstd } from "./initrd/kernel.ts";
import type { Manifest } from "./manifest.ts";
import { packSquashfs, type SquashfsJob } from "./squashfs/pack.ts";
import { type Contents, SquashfsReader } from "./squashfs/reader.ts";
import { hasUsableBlocks, repackSquashfs } from "./squashfs/repack.ts";
import { appendHashTree, findDamage } from "./verity.ts";
import { manifestOf } from "./versions.ts";

type RootFileOptions = Pick<SquashfsJob, "epochSeconds" | "signal" | "environment"> & {
  log: Log;
  /** The root file of the version that the tree is a copy of. */
  earlier?: Contents | undefined;
  /** The SHA-256 of each regular file by its relative path. */
  fileDigests: ReadonlyMap<string, string>;
};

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
  { epochSeconds, signal, environment, log, earlier, fileDigests }: RootFileOptions,
): Promise<RootFileFields> {
  const zstd = readsZstd(tree, kernel, "SQUASHFS_ZSTD");
  const job = { root: tree.root, file, first: bootFiles(tree), epochSeconds, zstd, signal, environment };
  if (earlier !== undefined && hasUsableBlocks(earlier.reader, job))
    await repackSquashfs(job, earlier, fileDigests);
  else await packSquashfs(job);
  const initrdFeatures = tree.text(initrdFeaturesPlace).split("\n").filter(Boolean);
  const problem = verityProblem(tree, kernel, initrdFeatures);
  if (problem !== undefined)
    log.warn({}, `${problem}, so nodes mount the image's directory, and a root in RAM is not verified`);
  const verity = problem === undefined ? { verity: await appendHashTree(file, signal) } : {};
  return { ...verity, initrdFeatures, squashfsBytes: statSync(file).size };
}

/** A root file that is being read. It has no contents if it is missing, damaged, or lacks the hash tree that would show damage. */
export type RootFileReading = Disposable & { contents: Promise<Contents | undefined> };

/** Starts to read the root file of a version. Its tree cannot tell what the file contains, because it may have been edited by hand. */
export function readRootFile(
  image: Pick<ImageVersion, "squashfs" | "squashfsBytes" | "verity"> | undefined,
  signal: AbortSignal,
): RootFileReading {
  const stack = new DisposableStack();
  const disposed = stack.adopt(new AbortController(), (controller) => controller.abort());
  const stop = AbortSignal.any([signal, disposed.signal]);
  const read = async (): Promise<Contents | undefined> => {
    const { squashfs, squashfsBytes = 0, verity } = image ?? {};
    if (squashfs === undefined || verity === undefined) return undefined;
    const reader = stack.use(new SquashfsReader(squashfs));
    const damage = await findDamage(squashfs, verity, squashfsBytes, stop);
    return damage === undefined ? await reader.contents(stop) : undefined;
  };
  return { contents: read().catch(() => undefined), [Symbol.dispose]: () => stack.dispose() };
}

function verityProblem(tree: Tree, kernel: Kernel, features: readonly string[]): string | undefined {
  if (!features.includes("root-file"))
    return "the image's initrd is its own or from an earlier release, and cannot open a root file";
  if (!presentModules(tree, kernel).has(verityModule))
    return `the kernel ${kernel.version} has no module dm-verity (CONFIG_DM_VERITY)`;
  return undefined;
}
