import { cachedFind, hasTlsInitrd, referenceOf } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { PlainNodeResponse } from "../../state/model/responses/plain-nodes.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "directory" | "catalog" | "tracker" | "bootPlans" | "exchanges">;

/** Finds the nodes that keep an administrator from turning off the exchange in plain text. */
export async function listPlainNodes({
  directory,
  catalog,
  tracker,
  bootPlans,
  exchanges,
}: Deps): Promise<PlainNodeResponse[]> {
  const planOf = bootPlans.planner();
  const find = cachedFind(catalog);
  const runsPlain = (node: ClusterNode): boolean => {
    const { phase, image } = tracker.bootFactsOf(node);
    const booted = image === undefined ? undefined : find(image);
    return phase === "up" && (!exchanges.hasUsedTls(node) || (booted !== undefined && !hasTlsInitrd(booted)));
  };
  const causeOf = (node: ClusterNode): Pick<PlainNodeResponse, "reason" | "image"> | undefined => {
    const { image } = planOf(node);
    if (image !== undefined && !hasTlsInitrd(image) && !bootsLocally(node, directory))
      return { reason: "image", image: referenceOf(image) };
    if (runsPlain(node)) return { reason: "running" };
    return effectiveSettings(node, directory).allowPlainBoot === true ? { reason: "setting" } : undefined;
  };
  const found = directory.nodes().map((node) => {
    const cause = causeOf(node);
    return cause && { name: node.name, ...cause, refused: exchanges.plainTextRefusal(node) !== undefined };
  });
  return found.filter((each) => each !== undefined);
}
