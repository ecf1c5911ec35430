import type { Clock } from "../../base/lib/clock.ts";
import type { BootEvent } from "../../state/model/boot-event.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { stepIndex } from "../../state/model/phase.ts";
import type { NodeBoots } from "./node-boots.ts";

type Deps = { directory: Directory; nodes: NodeBoots; clock: Clock; record: (event: BootEvent) => void };

/** The head enforces this limit, because a hardware probe that hangs blocks the agent's timers too. */
const limitSeconds = 30;

/** Delays the phase `up` until a node's first report, which ends the boot and brings its hardware in one step. */
export class FirstReports {
  readonly #deps: Deps;
  readonly #timers = new Map<number, NodeJS.Timeout>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Starts the wait. Returns false if the node is not booting, as after a soft reboot, where a report would not make it up. */
  expect(node: ClusterNode, uptimeSeconds = 0): boolean {
    const { directory, nodes, clock, record } = this.#deps;
    const bootId = this.#unfinishedBootOf(node);
    if (bootId === undefined) return false;
    const giveUp = (): void => {
      this.#timers.delete(node.id);
      const subject = directory.byId(node.id) && nodes.subjectOf(node);
      if (subject !== undefined && this.#unfinishedBootOf(node) === bootId)
        record({ kind: "up", ...subject, atMs: clock.nowMs(), uptimeSeconds: uptimeSeconds + limitSeconds });
    };
    clearTimeout(this.#timers.get(node.id));
    this.#timers.set(node.id, setTimeout(giveUp, limitSeconds * 1000).unref());
    return true;
  }

  stop(): void {
    for (const timer of this.#timers.values()) clearTimeout(timer);
  }

  #unfinishedBootOf(node: ClusterNode): number | undefined {
    const { phase = "new", boot } = this.#deps.nodes.get(node.id) ?? {};
    return phase !== "up" && stepIndex(phase) >= 0 ? boot?.id : undefined;
  }
}
