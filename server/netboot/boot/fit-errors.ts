import type { Hardware } from "../../../common/contract.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import type { Directory } from "../../state/model/directory.ts";
import { cachedFind, type ImageCatalog } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { architectureOfFirmware } from "./architecture-problem.ts";
import { planBoot } from "./boot-plan.ts";
import { partitionErrors } from "./disk-fit.ts";
import { rootError } from "./root-fit.ts";

export type FitDeps = {
  /** The stored inventory. */
  directory: Directory;
  catalog: Pick<ImageCatalog, "find">;
  defaultImage: string;
  tracker: {
    hardwareOf: (nodeIds: readonly number[]) => Promise<ReadonlyMap<number, Hardware>>;
    bootFactsOf: (node: ClusterNode) => { firmware: string | undefined };
  };
};

/**
 * Returns the errors of nodes whose partitions or root file would not fit their hardware in a proposed inventory. An error that a node
 * has already is left out, so that it blocks no other change.
 */
export async function newFitErrors(
  { directory, catalog, defaultImage, tracker }: FitDeps,
  nodes: readonly ClusterNode[],
  proposed: Directory,
): Promise<ValidationError[]> {
  const find = cachedFind(catalog);
  const hardware = await tracker.hardwareOf(nodes.flatMap(({ id }) => directory.byId(id)?.id ?? []));
  const errorsOf = (node: ClusterNode, inventory: Directory): ValidationError[] => {
    const settings = effectiveSettings(node, inventory);
    const partitions = partitionErrors(settings, hardware.get(node.id));
    const firmware = directory.byId(node.id) && tracker.bootFactsOf(node).firmware;
    const { image } = planBoot(node, inventory, { find }, defaultImage, architectureOfFirmware(firmware));
    const message = image && rootError(image, settings, hardware.get(node.id));
    return message === undefined ? partitions : [...partitions, { path: ["root"], message }];
  };
  const errors = nodes.map((node) => {
    const found = errorsOf(node, proposed);
    const stored = directory.byId(node.id);
    const known = found.length > 0 && stored ? errorsOf(stored, directory) : [];
    return found
      .filter(({ message }) => !known.some((each) => each.message === message))
      .map(({ path, message }) => ({ path: ["node", node.name, "settings", ...path], message }));
  });
  return errors.flat();
}
