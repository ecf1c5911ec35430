import { namesOf } from "../../../common/fold-names.ts";
import { AppError, formatError, limitErrors, messageOf } from "../../base/lib/errors.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import { mapInSlices } from "../../base/lib/steps.ts";
import { architectureFault } from "../../netboot/boot/architecture-fault.ts";
import { type BootPlan, lacking } from "../../netboot/boot/boot-plan.ts";
import type { BootPlans } from "../../netboot/boot/boot-plans.ts";
import type { Exchanges } from "../../netboot/boot/exchanges.ts";
import type { OneTimeBoots } from "../../netboot/boot/one-time-boots.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import type { NodeFiles } from "./node-files.ts";

type Deps = {
  directory: Directory;
  tracker: Tracker;
  nodeFiles: NodeFiles;
  bootPlans: BootPlans;
  oneTimeBoots: OneTimeBoots;
  exchanges: Exchanges;
};

/** Explains why a boot would fail. `detail` can quote a template, so only `summary` may be shown to every role. */
export type BootObstacle = { summary: string; detail: string };

/** The keys are node IDs. */
export type BootObstacles = ReadonlyMap<number, BootObstacle>;

/** Finds the nodes for which the head could not render a boot script or an overlay. */
export class NextBoots {
  readonly #deps: Deps;
  readonly #known = new Map<number, BootObstacle>();
  /** A node is rendered once for each state of the inventory and the templates. */
  readonly #renderer = reconcile({
    inputs: () => [this.#deps.directory.revision(), this.#deps.nodeFiles.templateRevision()],
    run: async () => {
      const render = await this.#deps.nodeFiles.trialRenderer(this.#deps.directory);
      const results = new Map<ClusterNode, BootObstacle | undefined>();
      return (node: ClusterNode): BootObstacle | undefined => {
        if (!results.has(node))
          results.set(
            node,
            renderObstacle(() => render(node)),
          );
        return results.get(node);
      };
    },
  });

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Checks the nodes. An edit of a template can take half a second to be noticed. */
  async obstacles(nodes: readonly ClusterNode[]): Promise<BootObstacles> {
    const { directory, bootPlans, oneTimeBoots, tracker } = this.#deps;
    const overlayObstacle = await this.#renderer();
    const planOf = bootPlans.planner();
    const found = new Map<number, BootObstacle>();
    await mapInSlices(nodes, (node) => {
      this.#known.delete(node.id);
      if (bootsLocally(node, directory) || oneTimeBoots.pending(node) !== undefined) return;
      // Nodes are often added before their image is built, so the image matters only for a node that runs one.
      const runsImage = tracker.stateOf(node).phase === "up" && tracker.bootFactsOf(node).image !== undefined;
      const image = runsImage ? this.#imageError(node, planOf(node)) : undefined;
      const obstacle = image === undefined ? overlayObstacle(node) : { summary: image, detail: image };
      if (obstacle === undefined) return;
      found.set(node.id, obstacle);
      this.#known.set(node.id, obstacle);
    });
    return found;
  }

  /** Checks the nodes with the templates as they are at this moment. */
  freshObstacles(nodes: readonly ClusterNode[]): Promise<BootObstacles> {
    this.#deps.nodeFiles.templateRevision({ isUrgent: true });
    return this.obstacles(nodes);
  }

  /** Returns the result of the node's latest check. */
  lastObstacle(node: ClusterNode): BootObstacle | undefined {
    return this.#known.get(node.id);
  }

  /** @throws AppError("conflict") if one of the nodes would not come back from a reboot */
  async requireBootable(nodes: readonly ClusterNode[]): Promise<void> {
    const obstacles = await this.freshObstacles(nodes);
    const { broken = [], others = [] } = Object.groupBy(nodes, ({ id }) =>
      obstacles.has(id) ? "broken" : "others",
    );
    const [first, ...more] = [...Map.groupBy(broken, ({ id }) => obstacles.get(id)?.summary ?? "")].map(
      ([message, some]) => ({ path: [namesText(some.map(({ name }) => name))], message }),
    );
    if (first === undefined) return;
    const rest = others.length === 0 ? "" : `; the other nodes can be rebooted as '${namesOf(others)}'`;
    throw new AppError("conflict", `${first.path[0]} could not boot: ${first.message}`, {
      faults: limitErrors(more),
      hint: `provision why ${broken[0]?.name} shows the cause${rest}`,
      reason: { code: "cannot-boot" },
    });
  }

  #imageError(node: ClusterNode, plan: BootPlan): string | undefined {
    const { tracker, exchanges } = this.#deps;
    if (plan.image === undefined) return lacking(plan);
    const mismatch = architectureFault(node, plan, tracker.bootFactsOf(node).firmware);
    return mismatch?.message ?? exchanges.imageObstacle(node, plan.image);
  }
}

/** Returns the text with which `status`, `why` and rollouts report an obstacle. */
export function obstacleText({ detail }: BootObstacle): string {
  return `its next boot would fail: ${detail}`;
}

function renderObstacle(render: () => void): BootObstacle | undefined {
  try {
    render();
    return undefined;
  } catch (error) {
    const [fault] = error instanceof AppError ? error.faults : [];
    if (fault === undefined) return { summary: messageOf(error), detail: messageOf(error) };
    const summary =
      fault.source === undefined ? messageOf(error) : `${fault.source}: the template has an error`;
    return { summary, detail: formatError(fault) };
  }
}
