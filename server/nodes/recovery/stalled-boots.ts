import type { BootEvent } from "../../state/model/boot-event.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { JobRules } from "../../state/model/job-rules.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { isBeforeKernel, type Phase, stepIndex } from "../../state/model/phase.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import type { Policy } from "./policy.ts";

export type StalledBootsDeps = {
  directory: Directory;
  phaseOf: (node: ClusterNode) => Phase;
  rulesOf: (nodeId: number) => JobRules;
  hasBeenUp: (node: ClusterNode) => boolean;
  /** Returns true while the node waits in the boot queue, or makes progress with a download. */
  isLoading: (node: ClusterNode) => boolean;
};

/** A loader that is silent for this long counts as stalled. A normal boot therefore leaves no record. */
export function stallMs({ bootMs }: Policy): number {
  return Math.min(60_000, bootMs / 2);
}

/** Returns true for an event that shows that a machine is booting. The DHCP requests of a running system do not. */
export function isBootProgress(event: BootEvent): boolean {
  if (event.kind === "offered") return event.client !== "system";
  return event.kind === "waiting" || event.kind === "failed" || stepIndex(event.kind as Phase) >= 0;
}

/** Finds the nodes that fall silent between a requested reboot or a boot request, and the start of their kernel. */
export class StalledBoots {
  readonly #deps: StalledBootsDeps;
  /** The time of the latest sign of life, by node ID. */
  readonly #heardMs = new Map<number, number>();

  constructor(deps: StalledBootsDeps) {
    this.#deps = deps;
  }

  /** Starts the node's time again, or stops it if the node is not on the way to its kernel. */
  note(node: ClusterNode, nowMs: number): void {
    if (this.#awaitsKernel(node)) this.#heardMs.set(node.id, nowMs);
    else this.forget(node);
  }

  forget({ id }: ClusterNode): void {
    this.#heardMs.delete(id);
  }

  /** Returns the nodes that have stalled since the last call. */
  take(nowMs: number, policyOf: (node: ClusterNode) => Policy): ClusterNode[] {
    const { directory, phaseOf, isLoading } = this.#deps;
    const stalled: ClusterNode[] = [];
    for (const [id, heardMs] of this.#heardMs) {
      const node = directory.byId(id);
      if (node === undefined || !this.#awaitsKernel(node)) {
        this.#heardMs.delete(id);
        continue;
      }
      // A shutdown, the self-test and a firmware update all precede the first boot request.
      const limitMs = phaseOf(node) === "down" ? policyOf(node).bootMs : stallMs(policyOf(node));
      if (nowMs - heardMs < limitMs || isLoading(node)) continue;
      this.#heardMs.delete(id);
      stalled.push(node);
    }
    return stalled;
  }

  #awaitsKernel(node: ClusterNode): boolean {
    const { directory, phaseOf, rulesOf, hasBeenUp } = this.#deps;
    const [phase, { rebooting }] = [phaseOf(node), rulesOf(node.id)];
    if (!isBeforeKernel(phase) && (phase !== "down" || rebooting === undefined)) return false;
    // A fast reboot has its own power cycle.
    const usesKexec = rebooting?.kexec !== undefined && rebooting.fallback === undefined;
    // A machine that has never been up may run another system from its disk.
    return !usesKexec && hasBeenUp(node) && !bootsLocally(node, directory);
  }
}
