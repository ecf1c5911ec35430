import { type Load, problemText } from "../../../common/contract.ts";
import { onClockStep, systemClock } from "../../base/lib/clock.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import { inBatches, mapInSlices, pollSockets } from "../../base/lib/steps.ts";
import type { NodeState } from "../../state/model/boot-record.ts";
import { checkBehind } from "../../state/model/health.ts";
import { inherited } from "../../state/model/inherited.ts";
import { type Condition, conditionOf, type KeyedProblem } from "../../state/model/node-condition.ts";
import { identityText } from "../../state/model/node-identity.ts";
import { nodeNamed, nodesOfRange } from "../../state/model/node-lookup.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { ComponentStatus } from "../../state/model/responses/head.ts";
import { storageProblems } from "../../state/model/storage-word.ts";
import { linkProblems } from "../../netboot/tracker/bond-changes.ts";
import { type Progress, progressAfter } from "../../netboot/tracker/boot-progress.ts";
import { waitValidMs } from "../../netboot/tracker/node-findings.ts";
import { waitOf } from "../../netboot/tracker/readiness.ts";
import { patienceMs } from "../../netboot/tracker/stalls.ts";
import { type BootObstacles, obstacleText } from "../../nodes/overlay/next-boots.ts";
import type { NodeUpdates } from "../../state/model/node-updates.ts";
import type { UseCaseDeps } from "./deps.ts";
import { LoadHistory, type LoadSample } from "./load-history.ts";
import { UpdateSurvey } from "./update-survey.ts";
import { featureFindings } from "./findings.ts";

type Capacity = { threads: number; memoryBytes: number };

export type RackNode = Pick<ClusterNode, "name" | "ip" | "macs" | "groups"> &
  Condition & {
    image: string;
    /** How the node is identified, such as `TPM`. */
    identity: string;
    /** Start of the current phase. */
    sinceMs: number;
    /** Set while the node is up and has sent a report. */
    usage: (Capacity & { load: Load; remoteJobs: number }) | undefined;
  };

/** All nodes in name order, and the head's components. `revision` is the number of the latest inventory change. */
export type RackSnapshot = {
  atMs: number;
  revision: number;
  nodes: readonly RackNode[];
  parts: readonly ComponentStatus[];
  serviceProblems: readonly KeyedProblem[];
};

/** Callers within this time share one snapshot. */
const sharedMs = 500;

/** Nodes that are processed before the event loop polls its sockets again. */
const batchSize = 200;

/** A node that has waited this long for a mount or a check has a problem. */
const longWaitMs = 300_000;

/** Without an open dashboard, the survey of updates advances at this interval. */
const surveyIntervalMs = 15_000;

export const nextBootKey = "next-boot";

/** Provides the live state of all nodes cheaply enough to be read every few seconds. */
export class RackUseCases {
  readonly #deps: UseCaseDeps;
  readonly #history = new LoadHistory();
  readonly #updates: UpdateSurvey;
  // Both are keyed by node ID.
  readonly #progress = new Map<number, Progress | undefined>();
  readonly #capacities = new Map<number, { bootId: number | undefined; capacity: Capacity | undefined }>();
  #obstacles: BootObstacles = new Map();
  #stop: (() => void) | undefined;
  /** The time at which the shared snapshot expires. It does not expire while it is being taken. */
  #sharedUntilMs = Infinity;
  readonly #shared = reconcile({
    inputs: () => [this.#deps.inventory.changeNumber, this.#deps.jobRules.revision()],
    run: () => {
      this.#sharedUntilMs = Infinity;
      return this.#takeSnapshot().finally(() => (this.#sharedUntilMs = performance.now() + sharedMs));
    },
  });

  constructor(deps: UseCaseDeps) {
    this.#deps = deps;
    this.#updates = new UpdateSurvey(deps);
    onClockStep(({ move }) => {
      this.#history.moveTimes(move);
      for (const progress of this.#progress.values()) if (progress) progress.atMs = move(progress.atMs);
    });
  }

  /** Starts to follow boots and to sample the load. */
  readonly start = async (): Promise<void> => {
    const { tracker, directory } = this.#deps;
    const unsubscribe = tracker.subscribe((recorded) => {
      const { nodeId } = recorded;
      if (nodeId === undefined) return;
      this.#progress.set(nodeId, progressAfter(this.#progress.get(nodeId), recorded));
      if (recorded.event.kind === "script") this.#updates.forget(nodeId);
    });
    const sample = (): void => {
      void this.#history.record(systemClock.nowMs(), directory.nodes(), (node) => this.#loadOf(node));
      timer = setTimeout(sample, this.#history.intervalMs);
    };
    let timer = setTimeout(sample, this.#history.intervalMs);
    const survey = setInterval(() => this.#advanceSurvey(), surveyIntervalMs);
    this.#stop = () => {
      unsubscribe();
      clearTimeout(timer);
      clearInterval(survey);
    };
  };

  readonly stop = async (): Promise<void> => this.#stop?.();

  snapshot(): Promise<RackSnapshot> {
    if (performance.now() >= this.#sharedUntilMs) this.#shared.invalidate();
    return this.#shared();
  }

  /** Returns one node. @throws AppError("not-found") */
  async node(name: string): Promise<RackNode> {
    const node = nodeNamed(name, this.#deps.directory);
    await this.#loadCapacities([node]);
    return this.#rackNode(node, systemClock.nowMs());
  }

  /** Returns the nodes that have problems. A drain, a shutdown or a pending reboot is not one. */
  async problems(): Promise<{ node: ClusterNode; problems: KeyedProblem[] }[]> {
    const { directory, tracker } = this.#deps;
    await this.#findObstacles();
    const nowMs = systemClock.nowMs();
    const all = await mapInSlices([...directory.nodes()], (node) => {
      const { phase, phaseSinceMs } = tracker.stateOf(node);
      const waitingFor = nowMs - phaseSinceMs < longWaitMs ? undefined : waitOf(tracker, node, nowMs);
      const waits = waitingFor === undefined ? [] : [{ key: "wait", text: `waiting for ${waitingFor}` }];
      if (phase === "up") {
        const errors = (this.#updatesOf(node)?.errors ?? []).map((text) => ({ key: "updates", text }));
        return { node, problems: [...this.#problemsOf(node), ...errors, ...waits] };
      }
      // A lost node whose next boots fail in various ways has one problem until it is up.
      const failures = this.#conditionOf(node, nowMs).issues.map((text) => ({ key: "down", text }));
      return { node, problems: [...failures, ...this.#nextBootProblems(node), ...waits] };
    });
    return all.filter(({ problems }) => problems.length > 0);
  }

  /** Returns the names in a range. @throws AppError if it is invalid */
  namesIn(range: string): string[] {
    return nodesOfRange(range, this.#deps.directory).map(({ name }) => name);
  }

  /** Returns a node's load in the last hour. @throws AppError("not-found") */
  loadHistory(name: string): { intervalMs: number; samples: LoadSample[] } {
    const samples = this.#history.of(nodeNamed(name, this.#deps.directory));
    return { intervalMs: this.#history.intervalMs, samples };
  }

  /** Returns the mean CPU use of the cluster in the last hour. */
  cpuHistory(): { intervalMs: number; samples: { atMs: number; value: number }[] } {
    return { intervalMs: this.#history.intervalMs, samples: this.#history.meanCpuBusy() };
  }

  async #takeSnapshot(): Promise<RackSnapshot> {
    const { directory, inventory, running } = this.#deps;
    const [atMs, revision] = [systemClock.nowMs(), inventory.changeNumber];
    const nodes: RackNode[] = [];
    for (const batch of inBatches([...directory.nodes()], batchSize)) {
      await this.#loadCapacities(batch);
      for (const node of batch) nodes.push(this.#rackNode(node, atMs));
      await pollSockets();
    }
    this.#advanceSurvey();
    return {
      atMs,
      revision,
      nodes,
      parts: running()?.components() ?? [],
      serviceProblems: this.#deps.frontend.problems(),
    };
  }

  async #findObstacles(): Promise<void> {
    const { directory, nextBoots } = this.#deps;
    // An unreadable image store must not hide the other problems.
    const found = await nextBoots.obstacles([...directory.nodes()]).catch(() => this.#obstacles);
    // The survey is slower, so it would report a corrected template as a new problem.
    for (const id of this.#obstacles.keys()) if (!found.has(id)) this.#updates.forget(id);
    this.#obstacles = found;
  }

  #nextBootProblems(node: ClusterNode): KeyedProblem[] {
    const obstacle = this.#obstacles.get(node.id);
    return obstacle === undefined ? [] : [{ key: nextBootKey, text: obstacleText(obstacle) }];
  }

  /** Leaves out an error that is already reported for the node's next boot. */
  #updatesOf(node: ClusterNode): NodeUpdates | undefined {
    const [updates, obstacle] = [this.#updates.of(node), this.#obstacles.get(node.id)];
    if (updates === undefined || obstacle === undefined) return updates;
    return { ...updates, errors: updates.errors.filter((error) => !error.includes(obstacle.detail)) };
  }

  /** A failure, such as an unreadable image store, leaves the earlier results in place. */
  #advanceSurvey(): void {
    this.#updates.advance().catch(() => undefined);
  }

  /** Reads a node's hardware from the database once per boot, after its first report. */
  async #loadCapacities(nodes: readonly ClusterNode[]): Promise<void> {
    const { tracker } = this.#deps;
    const stale = nodes
      .map((node) => tracker.stateOf(node))
      .filter(({ nodeId, bootId, phase, phaseSinceMs, lastHeartbeatMs = 0 }) => {
        const known = this.#capacities.get(nodeId);
        const hasReported = phase === "up" && lastHeartbeatMs >= phaseSinceMs;
        return hasReported && (known === undefined || known.bootId !== bootId);
      });
    if (stale.length === 0) return;
    const hardware = await tracker.hardwareOf(stale.map(({ nodeId }) => nodeId));
    for (const { nodeId, bootId } of stale) {
      const found = hardware.get(nodeId);
      const capacity = found && { threads: found.cpu.threads, memoryBytes: found.memoryBytes };
      this.#capacities.set(nodeId, { bootId, capacity });
    }
  }

  #conditionOf(node: ClusterNode, nowMs: number): Condition {
    const { tracker, jobRules } = this.#deps;
    const nodeState = tracker.stateOf(node);
    const { phase, bootId } = nodeState;
    const rules = jobRules.of(node.id);
    const known = this.#progress.get(node.id);
    const progress = known?.bootId === bootId ? known : undefined;
    return conditionOf({
      phase,
      problems: phase === "up" ? this.#problemsOf(node).map(({ text }) => text) : [],
      updates: this.#updatesOf(node),
      restriction: (["rebooting", "unhealthy", "drained"] as const).find((rule) => rules[rule] !== undefined),
      refusal: progress?.refusal?.message ?? this.#refusalOf(node),
      stalledAfterMs: this.#exceededPatience(node, nodeState, progress, nowMs),
    });
  }

  #rackNode(node: ClusterNode, nowMs: number): RackNode {
    const { tracker, identities, directory, config } = this.#deps;
    const { state, label, issues } = this.#conditionOf(node, nowMs);
    const load = this.#loadOf(node);
    const { threads = 1, memoryBytes = 0 } = this.#capacities.get(node.id)?.capacity ?? {};
    const remoteJobs = tracker.statusOf(node).jobs?.jobs?.guests ?? 0;
    return {
      name: node.name,
      ip: node.ip,
      macs: node.macs,
      groups: node.groups,
      state,
      label,
      issues,
      image: inherited("image", node, directory, config).value,
      identity: identityText(identities.of(node)),
      sinceMs: tracker.stateOf(node).phaseSinceMs,
      usage: load && { load, threads: Math.max(1, threads), memoryBytes, remoteJobs },
    };
  }

  #refusalOf(node: ClusterNode): string | undefined {
    let found: string | undefined;
    for (const { refusal } of featureFindings) found ??= refusal?.(node, this.#deps);
    return found;
  }

  #loadOf(node: ClusterNode): Load | undefined {
    const { tracker } = this.#deps;
    return tracker.stateOf(node).phase === "up" ? tracker.statusOf(node).load : undefined;
  }

  #problemsOf(node: ClusterNode): KeyedProblem[] {
    const { tracker, storage } = this.#deps;
    const status = tracker.statusOf(node);
    const disks = storage.stateOf(node.id);
    return [
      ...(disks === undefined ? [] : storageProblems(disks)),
      ...linkProblems(status),
      ...this.#nextBootProblems(node),
      ...status.problems.map((problem) => ({
        key: `${problem.kind} ${problem.subject}`,
        text: problemText(problem),
        check: checkBehind(problem),
        ...(problem.cause && { cause: problem.cause }),
      })),
    ];
  }

  #exceededPatience(
    node: ClusterNode,
    { phase, phaseSinceMs }: NodeState,
    progress: Progress | undefined,
    nowMs: number,
  ): number | undefined {
    const { tracker, bootQueue } = this.#deps;
    const limitMs = patienceMs[phase];
    if (limitMs === undefined || nowMs - (progress?.atMs ?? phaseSinceMs) < limitMs) return undefined;
    const isWaiting = nowMs - (tracker.statusOf(node).wait?.atMs ?? 0) < waitValidMs;
    return isWaiting || bootQueue.placeOf(node) !== undefined ? undefined : limitMs;
  }
}
