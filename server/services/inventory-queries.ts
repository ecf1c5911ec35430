import type { StorageReport } from "../../common/contract.ts";
import { planBoot } from "../boot/boot-plan.ts";
import { type LazyList, lazyList } from "../lib/lazy-list.ts";
import type {
  BriefNodeResponse,
  GroupResponse,
  NodeResponse,
  NodeOriginsResponse,
} from "../model/responses.ts";
import type { ImageVersion } from "../model/image.ts";
import { inherited } from "../model/inherited.ts";
import { nodesOfRange } from "../model/node-lookup.ts";
import type { ClusterNode } from "../model/node.ts";
import type { ServiceDeps } from "./deps.ts";
import { jobsOfNode } from "./job-rules.ts";
import { briefNodeResponse, groupResponse, nodeResponse } from "./node-responses.ts";
import { nodeOrigins } from "./origins.ts";

type Deps = Pick<
  ServiceDeps,
  "config" | "directory" | "tracker" | "catalog" | "storage" | "wipeOrders" | "jobRules"
>;

/** Lists nodes and groups, without their secrets. A method that takes a range throws AppError if it is invalid. */
export class InventoryQueryService {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns the nodes in the range (default: all) with their settings, state and hardware. */
  nodes(range?: string): LazyList<NodeResponse> {
    return lazyList(this.#select(range), (nodes) => nodeResponses(this.#deps, nodes));
  }

  /** Like `nodes`, with only the fields that a table shows. */
  briefNodes(range?: string): LazyList<BriefNodeResponse> {
    return lazyList(this.#select(range), async (nodes) =>
      (await nodeResponses(this.#deps, nodes)).map(briefNodeResponse),
    );
  }

  /** Returns each node's effective values and the level that sets each one. */
  origins(range = "all"): LazyList<NodeOriginsResponse> {
    return lazyList(this.#select(range), (nodes) => nodes.map((node) => nodeOrigins(this.#deps, node)));
  }

  groups(): GroupResponse[] {
    const { directory } = this.#deps;
    return directory.groups().map((group) => groupResponse(group, directory.lineage));
  }

  #select(range: string | undefined): readonly ClusterNode[] {
    const { directory } = this.#deps;
    return range === undefined ? directory.nodes() : nodesOfRange(range, directory);
  }
}

/** Looks up each image only once, because the catalog reads the disk. */
async function nodeResponses(deps: Deps, nodes: readonly ClusterNode[]): Promise<NodeResponse[]> {
  const { catalog, config, directory, tracker } = deps;
  const images = new Map<string, ImageVersion | undefined>();
  const find = (reference: string): ImageVersion | undefined => {
    if (!images.has(reference)) images.set(reference, catalog.find(reference));
    return images.get(reference);
  };
  const hardware = await tracker.hardwareOf(nodes.map((node) => node.id));
  const reports = new Map<number, StorageReport>();
  for (const { id } of nodes) {
    const report = await deps.storage.reportOf(id);
    if (report !== undefined) reports.set(id, report);
  }
  return nodes.map((node) =>
    nodeResponse(node, {
      storage: reports.get(node.id),
      toBeWiped: deps.wipeOrders.pending(node.id)?.disks.map(({ serial, path }) => serial ?? path ?? "?"),
      jobs: jobsOfNode(deps, node),
      state: tracker.stateOf(node),
      load: tracker.loadOf(node),
      bonds: tracker.bondsOf(node),
      missingPorts: tracker.missingPortsOf(node),
      problems: tracker.problemsOf(node),
      hardware: hardware.get(node.id),
      plan: planBoot(node, directory, { ...catalog, find }, config.image),
      loader: inherited("loader", node, directory, config),
      lineage: directory.lineage(node.groups),
    }),
  );
}
