import type { DiskSelector, Hardware } from "../../../common/contract.ts";
import { formatBytes, parseSizeRange } from "../../../common/sizes.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import { inSlices, mapInSteps } from "../../base/lib/steps.ts";
import type { Directory } from "../../state/model/directory.ts";
import { cachedFind, type ImageCatalog, type ImageVersion } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { diskRootFile, rootDiskOf } from "../../state/model/settings/root-disk.ts";
import type { EffectiveSettings } from "../../state/model/settings/settings.ts";
import { architectureOfFirmware } from "./architecture-fault.ts";
import { planBoot } from "./boot-plan.ts";

export type RootFitDeps = {
  /** The stored inventory. */
  directory: Directory;
  catalog: Pick<ImageCatalog, "find">;
  defaultImage: string;
  tracker: {
    hardwareOf: (nodeIds: readonly number[]) => Promise<ReadonlyMap<number, Hardware>>;
    bootFactsOf: (node: ClusterNode) => { firmware: string | undefined };
  };
};

/** The initrd lets the root file take this share of the memory (ram-root.sh). */
const memoryShare = 0.95;

/**
 * Returns an error for each node whose root file could not go where its `root` setting puts it in a proposed inventory. An error that a
 * node has already is left out, so that it blocks no other change.
 */
export async function newRootErrors(
  { directory, catalog, defaultImage, tracker }: RootFitDeps,
  nodes: readonly ClusterNode[],
  proposed: Directory,
): Promise<ValidationError[]> {
  const find = cachedFind(catalog);
  const hardware = await tracker.hardwareOf(nodes.flatMap(({ id }) => directory.byId(id)?.id ?? []));
  const errorOf = (node: ClusterNode, inventory: Directory): string | undefined => {
    const firmware = directory.byId(node.id) && tracker.bootFactsOf(node).firmware;
    const { image } = planBoot(node, inventory, { find }, defaultImage, architectureOfFirmware(firmware));
    return image && rootError(image, effectiveSettings(node, inventory), hardware.get(node.id));
  };
  const errors = await inSlices(
    mapInSteps(nodes, (node) => {
      const message = errorOf(node, proposed);
      const stored = directory.byId(node.id);
      if (message === undefined || (stored && errorOf(stored, directory)) === message) return [];
      return [{ path: ["node", node.name, "settings", "root"], message }];
    }),
  );
  return errors.flat();
}

/** Returns why a node cannot keep an image's root file in its memory or on its disk. A size that is not known is no error. */
function rootError(
  image: ImageVersion,
  settings: EffectiveSettings,
  hardware: Hardware | undefined,
): string | undefined {
  const { name, version, squashfsBytes = 0 } = image;
  const file = `the root file of ${name}@${version} has ${formatBytes(squashfsBytes)}`;
  if (settings.root === "ram" && hardware !== undefined && squashfsBytes > hardware.memoryBytes * memoryShare)
    return `${file} and does not fit in the ${formatBytes(hardware.memoryBytes)} of memory that the node last reported; use root=nfs or root=disk`;
  const mountPoint = rootDiskOf(settings);
  if (mountPoint === undefined) return undefined;
  if (diskRootFile(image) === undefined)
    return `${name}@${version} cannot boot from a disk, which needs systemd, a kernel with dm-verity, and the initrd of this release; build the image again, or use root=nfs`;
  const on = settings.filesystems?.[mountPoint]?.on;
  const selector = on !== undefined && "disk" in on ? settings.disks?.[on.disk] : undefined;
  const diskBytes = largestDisk(selector ?? {}, hardware);
  if (squashfsBytes <= diskBytes) return undefined;
  return `${file} and does not fit on the disk of ${mountPoint}, which has at most ${formatBytes(Math.round(diskBytes))}; use root=nfs or a larger disk`;
}

/** Returns an upper limit for the size of the disk that a selector matches. Only the node can evaluate `bus` and `path`. */
function largestDisk(
  { size = "", serial, model, rotational }: DiskSelector,
  hardware: Hardware | undefined,
): number {
  const { least = 0, most = Infinity } = parseSizeRange(size) ?? {};
  const sizes = (hardware?.disks ?? [])
    .filter(
      (disk) =>
        (serial === undefined || disk.serial === serial) &&
        (model === undefined || disk.model === model) &&
        (rotational === undefined || disk.rotational === rotational),
    )
    .map(({ bytes }) => bytes)
    .filter((bytes) => bytes >= least && bytes <= most);
  return sizes.length === 0 ? most : Math.max(...sizes);
}
