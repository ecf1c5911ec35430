import path from "node:path";
import type { ImageVersion } from "../../../state/model/image.ts";
import { imageDefinitions } from "../../../paths.ts";
import { buildImage, type BuildOptions } from "../build.ts";
import { removeContainerUser } from "./clean-tree.ts";
import { readDefinition } from "../definition.ts";
import { distributionOf } from "../distribution.ts";
import { mirrorsForDebian } from "../mirrors/locations.ts";
import { Tree } from "../foreign-tree.ts";
import { commonInitrdPlace, initrdFeaturesPlace, initrdScriptPlace } from "../initrd/initrd.ts";
import { commonFilesDigest } from "../inputs.ts";
import { removeOlderKernels } from "../initrd/kernel.ts";
import { inspectNodeBinary } from "../node-binary.ts";
import { installNode, lendableListPlace, lendPrograms } from "./lend.ts";
import { installNodeFiles } from "./node-runtime.ts";
import { selectUnits } from "./node-units.ts";
import { addNodeCommand } from "./runtime.ts";
import { checkTree } from "./tree-check.ts";
import { createImageCatalog, manifestOf } from "../versions.ts";

export type AdaptOptions = Pick<
  BuildOptions,
  "store" | "nodeBinary" | "architecture" | "onProgress" | "signal" | "log" | "environment" | "mirrors"
> & {
  /** Drivers for the initrd, besides those of debian-13. */
  drivers?: readonly string[];
};

/** The image that supplies the common initrd, and the programs that other images lack. */
export const lenderName = "debian-13";

/**
 * Turns a foreign root file system into that of a node. `root` must be in an open workspace, and `finishVersion` completes it.
 * Builds debian-13 first if the store has no version that can supply the initrd. Reports progress from 0 to 100 percent.
 * Returns a sentence for each change that an administrator would not expect.
 * @throws AppError "invalid" with everything that keeps the tree from booting
 */
export async function adaptTree(root: string, options: AdaptOptions): Promise<string[]> {
  const tree = new Tree(root);
  const definition = readDefinition(path.join(imageDefinitions, lenderName));
  checkTree(tree, definition, options.architecture);
  const isAdapted = tree.has(commonInitrdPlace);
  // A copy of debian-13 may have built its initrd with a dracut configuration of its own.
  const isSelfSufficient = isAdapted && tree.has(initrdScriptPlace);
  const lender = isSelfSufficient ? tree : new Tree((await lenderVersion(root, options)).root);
  options.onProgress({ phase: "adding the agent and the initrd", percent: 90 });

  const notes: string[] = [];
  const older = removeOlderKernels(tree);
  if (older.length > 0)
    notes.push(`left out the older kernels, because an image has one: ${older.join(", ")}`);
  // An image of an earlier release lists its drivers here.
  const earlierDrivers =
    /^DRACUT_DRIVERS="(.+)"$/m.exec(tree.text("/usr/lib/provision/initrd.conf"))?.[1]?.split(" ") ?? [];
  if (!isSelfSufficient) {
    if (tree.has(initrdScriptPlace))
      notes.push(
        "the image's initrd is replaced by the common one, which ignores the image's dracut configuration",
      );
    tree.copy(lender.file(commonInitrdPlace) ?? "", commonInitrdPlace, 0o644);
    tree.write(initrdFeaturesPlace, lender.text(initrdFeaturesPlace));
    // In an image of an earlier release, this script would build an initrd with the tree's own dracut.
    tree.remove(initrdScriptPlace);
    const lent = lendPrograms(tree, lender);
    if (lent.length > 0)
      notes.push(`added from ${lenderName}, because the image lacks them: ${lent.join(", ")}`);
  }
  installNode(tree, lender, options.nodeBinary);
  await addNodeCommand(tree, await inspectNodeBinary(options.nodeBinary, options.architecture));
  const drivers = [...(definition.dracut?.drivers ?? []), ...earlierDrivers, ...(options.drivers ?? [])];
  notes.push(...installNodeFiles(tree, drivers));
  // An image that is imported again keeps the administrator's choice of units.
  if (!isAdapted) notes.push(...selectUnits(tree));
  if (removeContainerUser(tree)) notes.push("the unused account ubuntu is removed, so that UID 1000 is free");
  if (
    tree.has("/usr/bin/ssh") &&
    !["/usr/lib", "/usr/libexec"].some((top) => tree.has(`${top}/openssh/ssh-keysign`))
  )
    notes.push("users need their own keys for SSH between nodes, unless you install openssh-keysign");
  return notes;
}

/** Returns a version of debian-13 with this release's initrd. If there is none, builds it, and tags it unless another version has the tag. */
async function lenderVersion(root: string, options: AdaptOptions): Promise<ImageVersion> {
  const { store, architecture, onProgress } = options;
  const versions = createImageCatalog(store)
    .list()
    .filter((image) => image.name === lenderName && image.architecture === architecture);
  const digest = commonFilesDigest();
  const found = versions.find(
    (image) =>
      image.source === undefined &&
      manifestOf(image)?.commonDigest === digest &&
      new Tree(image.root).has(lendableListPlace),
  );
  if (found !== undefined) return found;
  const { version } = await buildImage({
    ...options,
    definitionDirectory: path.join(imageDefinitions, lenderName),
    mirrors: mirrorsForDebian(distributionOf(new Tree(root)), options.mirrors),
    force: false,
    onNote: undefined,
    tag: versions.some(({ current }) => current) ? undefined : "current",
    partOf: path.dirname(root),
    onProgress: ({ phase, percent }) =>
      onProgress({ phase: `${lenderName}, for its initrd: ${phase}`, percent: Math.floor(percent * 0.9) }),
  });
  return version;
}
