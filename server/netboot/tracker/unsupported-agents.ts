import { naturalOrder } from "../../../common/natural-order.ts";
import type { Directory } from "../../state/model/directory.ts";
import { hasTlsInitrd, type ImageCatalog, type ImageVersion } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { Phase } from "../../state/model/phase.ts";
import type { Problem } from "../../state/problems/open-problem.ts";
import type { BootStore } from "../../state/store/boot-store.ts";
import type { Tracker } from "./tracker.ts";

/** The head works with the agents of this release and of later ones. */
export const oldestAgentRelease = "0.9.0";

export const unsupportedAgentText = "its agent is too old for this head; reboot the node";

type Deps = { directory: Directory; tracker: Tracker; bootStore: BootStore; catalog: ImageCatalog };

/** `release`: the head accepts the agent's reports, and can order a reboot. `plain`: the node's image has no TLS, so the head refuses them. */
type Cause = "release" | "plain";

/** In these phases, the system of the node's last boot may still run. */
const runningPhases: ReadonlySet<Phase> = new Set(["overlay", "starting", "root", "up", "lost"]);

/**
 * Knows the nodes that run an agent which the head does not support. They get no live updates, tasks or jobs, and no power cycle.
 * Every boot brings the head's own agent, so no node is added after the start.
 */
export class UnsupportedAgents {
  readonly #deps: Deps;
  readonly #causes = new Map<number, Cause>();

  constructor(deps: Deps) {
    this.#deps = deps;
    deps.tracker.subscribe(({ nodeId = -1, event }) => {
      if (event.kind === "overlay") this.forget(nodeId);
    });
  }

  async load(): Promise<void> {
    const { directory, tracker, bootStore, catalog } = this.#deps;
    const releases = await bootStore.agentReleases();
    const versions = new Map<string, ImageVersion | undefined>();
    for (const node of directory.nodes()) {
      const { phase, image } = tracker.bootFactsOf(node);
      const release = releases.get(node.id);
      if (release === undefined || !runningPhases.has(phase)) continue;
      const version =
        image === undefined ? undefined : versions.getOrInsertComputed(image, () => catalog.find(image));
      if (version !== undefined && !hasTlsInitrd(version)) this.#causes.set(node.id, "plain");
      else if (naturalOrder(release, oldestAgentRelease) < 0) this.#causes.set(node.id, "release");
    }
  }

  has(nodeId: number): boolean {
    return this.#causes.has(nodeId);
  }

  /** Records that the node has got the head's own agent. */
  forget(nodeId: number): void {
    this.#causes.delete(nodeId);
  }

  /** Returns a number that changes whenever a node leaves the set. */
  revision(): number {
    return this.#causes.size;
  }

  /** Returns the problem of a node that is up or lost. For a lost node, it has a better text and remedy than the usual one. */
  problemOf({ id }: ClusterNode, phase: Phase): Problem<"lost" | "old-agent"> | undefined {
    const cause = this.#causes.get(id);
    if (cause === undefined || (phase !== "up" && phase !== "lost")) return undefined;
    const agent = cause === "plain" ? "an image without TLS" : `an agent from before ${oldestAgentRelease}`;
    const text = `has booted with ${agent}, and gets no updates or jobs until you reboot it`;
    if (cause === "release" && phase === "up") return { kind: "old-agent", subject: "", text };
    const byHand = "ssh root@ADDRESS reboot    (or provision power cycle NODE)";
    const remedy =
      cause === "plain" ? `rebuild the image with provision build-image, then run ${byHand}` : byHand;
    return phase === "up"
      ? { kind: "old-agent", subject: "", text, remedy }
      : { kind: "lost", subject: "lost", text: `is silent, but may still run: it ${text}`, remedy };
  }
}
