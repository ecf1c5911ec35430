import { problemText } from "../../../common/contract.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RecordedEvent } from "../../model/boot-record.ts";
import type { ClusterNode } from "../../model/node.ts";
import { rolloutLimits, type Verdict, verdictOn, type WaveNode } from "../../model/rollout.ts";
import { storageFindings } from "../../model/storage-word.ts";
import { linkTroubles } from "../../tracker/bond-changes.ts";
import type { UseCaseDeps } from "../deps.ts";

export type HealthDeps = Pick<UseCaseDeps, "tracker" | "storage" | "jobRules" | "bootScripts" | "running">;

/** Follows the nodes of the current waves through their reboots. */
export class NodeHealth {
  readonly #deps: HealthDeps;
  readonly #clock: Clock;
  /** The boots that have fetched an overlay, and the last time at which the node was downloading, by node ID. */
  readonly #watched = new Map<number, { boots: Set<number>; loadingMs: number }>();

  constructor(deps: HealthDeps, clock: Clock) {
    this.#deps = deps;
    this.#clock = clock;
  }

  /** Returns true if a node's wave should wait for its next report. A node that was lost just now may only be overloaded. */
  awaitsReport(node: ClusterNode): boolean {
    const { phase, phaseSinceMs } = this.#deps.tracker.stateOf(node);
    return phase === "lost"
      ? this.#clock.nowMs() - phaseSinceMs < rolloutLimits.problemMs
      : this.#isUnknown(node);
  }

  /** Returns true for a node that counts as up, but has not reported since the head started. Its problems are not known. */
  #isUnknown(node: ClusterNode): boolean {
    const { tracker } = this.#deps;
    return tracker.stateOf(node).phase === "up" && tracker.statusOf(node).load === undefined;
  }

  /** Returns the state of a node that is about to receive its reboot order. */
  baselineOf(node: ClusterNode): WaveNode {
    const { tracker } = this.#deps;
    this.#watched.set(node.id, { boots: new Set(), loadingMs: 0 });
    return {
      id: node.id,
      bootId: tracker.stateOf(node).bootId,
      image: tracker.bootFactsOf(node).image,
      problems: [...this.#problemsOf(node).keys()],
    };
  }

  observe({ nodeId, bootId, event }: RecordedEvent): void {
    if (event.kind === "overlay" && nodeId !== undefined) this.#watched.get(nodeId)?.boots.add(bootId);
  }

  verdictOn(node: ClusterNode, before: WaveNode): Verdict {
    const { tracker, jobRules, bootScripts, running } = this.#deps;
    const nowMs = this.#clock.nowMs();
    const watched = this.#watched.get(node.id) ?? { boots: new Set<number>(), loadingMs: 0 };
    this.#watched.set(node.id, watched);
    if (this.#isUnknown(node)) return { kind: "pending" };
    const state = tracker.stateOf(node);
    if (state.phase !== "up" && bootScripts.isLoading(node)) watched.loadingMs = nowMs;
    return verdictOn(before, {
      state,
      rules: jobRules.of(node.id),
      newProblems: [...this.#problemsOf(node)].flatMap(([subject, text]) =>
        before.problems.includes(subject) ? [] : text,
      ),
      boots: watched.boots.size,
      // No node can boot or report while the head is stopped.
      excusedMs: Math.max(watched.loadingMs, running()?.startedAtMs ?? 0),
      nowMs,
    });
  }

  /** Returns a node's problems by their subjects, such as `unit x.service`, because the messages differ from boot to boot. */
  #problemsOf(node: ClusterNode): Map<string, string> {
    const { tracker, storage } = this.#deps;
    const status = tracker.statusOf(node);
    const disks = storage.stateOf(node.id);
    const texts = [...(disks === undefined ? [] : storageFindings(disks)), ...linkTroubles(status)];
    return new Map([
      ...texts.map((text) => [text.replaceAll(/\d+ ?%/g, ""), text] as const),
      ...status.problems.map(
        (problem) => [`${problem.kind} ${problem.subject}`, problemText(problem)] as const,
      ),
    ]);
  }
}
