import { isDeepStrictEqual } from "node:util";
import pLimit from "p-limit";
import type { Clock, ClockStep } from "../../base/lib/clock.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { Directory } from "../../state/model/directory.ts";
import { type FailedCheck, failuresText } from "../../state/model/health.ts";
import { without } from "../../state/model/job-rules.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { type Alarm, type Failing, nextAlarm } from "./alarms.ts";
import type { Failure } from "./failures.ts";
import type { NodeChecks } from "./node-checks.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { JobRulesTable } from "../../state/store/job-rules-table.ts";
import { type ComponentReport, reportOf } from "../../state/problems/component-report.ts";

export type HealthDrainsDeps = {
  checks: NodeChecks;
  directory: Directory;
  jobRules: Pick<JobRulesTable, "of" | "change">;
  tracker: Pick<Tracker, "stateOf" | "subjectOf" | "record">;
  clock: Clock;
  log: Log;
};

const updateMs = 1000;
const updateFailure = "cannot apply the results of health checks; retrying";

/**
 * Takes the nodes that fail a health check out of service, and returns them. It sets only the job rule `unhealthy`, which mexec, Slurm
 * and the HTTP front end treat as a drain. The administrator's drain is another rule, so neither can undo the other.
 */
export class HealthDrains {
  readonly #deps: HealthDrainsDeps;
  /** The IDs of the nodes that have the rule. */
  readonly #drained = new Set<number>();
  #alarms = new Map<string, Alarm>();
  readonly #serially = pLimit(1);
  #queued: Promise<void> | undefined;
  #loop: Loop | undefined;
  readonly #followSettings = reconcile({
    inputs: () => [this.#deps.directory.revision()],
    run: () => {
      const { directory, checks } = this.#deps;
      for (const node of directory.nodes())
        if (checks.failures.has(node.id) || this.#isUp(node)) checks.evaluate(node);
    },
  });

  constructor(deps: HealthDrainsDeps) {
    this.#deps = deps;
  }

  onClockStep({ move }: ClockStep): void {
    for (const alarm of this.#alarms.values()) alarm.lastMajorityMs = move(alarm.lastMajorityMs);
  }

  async load(): Promise<void> {
    for (const nodeId of this.#deps.checks.failures.keys()) this.#drained.add(nodeId);
  }

  start(): void {
    this.#loop = every({ intervalMs: updateMs, log: this.#deps.log, failure: updateFailure }, () =>
      this.update(),
    );
  }

  async stop(): Promise<void> {
    await this.#loop?.stop();
    await this.#serially(() => undefined);
  }

  /** Drains at once for those of a node's new failures that need no confirmation. It never rejects. */
  async failed(failures: readonly Failure[]): Promise<void> {
    // An alarm of the check `mounts` does not include a node that has booted without a file system.
    const isUrgent = ({ check, confirmMs }: Failure): boolean =>
      confirmMs === 0 && (check === "mounts" || !this.#alarms.has(check));
    if (failures.some(isUrgent))
      await this.update().catch((error: unknown) =>
        this.#deps.log.error({ error: messageOf(error) }, updateFailure),
      );
  }

  /** Brings the alarms and the job rules up to date. Callers that have to wait share one run. */
  update(): Promise<void> {
    this.#queued ??= this.#serially(async () => {
      this.#queued = undefined;
      this.#followSettings();
      const nowMs = this.#deps.clock.nowMs();
      this.#discardOutdated();
      this.#updateAlarms(nowMs);
      await this.#updateRules(nowMs);
    });
    return this.#queued;
  }

  /** Returns the checks for which a node is not drained because they fail on most nodes. */
  alarmsOf(nodeId: number): string[] {
    return [...this.#alarms]
      .filter(([, { nodeIds, lingers }]) => !lingers && nodeIds.has(nodeId))
      .map(([check]) => check);
  }

  get hasAlarms(): boolean {
    return this.#alarms.size > 0;
  }

  /** Describes the alarms for `provision status`. */
  status(): ComponentReport {
    const alarms = [...this.#alarms];
    return {
      ...reportOf(
        "alarm",
        alarms.map(([check, alarm]) => ({
          kind: "health-alarm",
          subject: check,
          text: this.#alarmText(check, alarm),
        })),
      ),
      counters: Object.fromEntries(alarms.map(([check, { nodeIds }]) => [`alarm.${check}`, nodeIds.size])),
    };
  }

  #alarmText(check: string, { nodeIds, lingers }: Alarm): string {
    const names = [...nodeIds].flatMap((id) => this.#deps.directory.byId(id)?.name ?? []);
    const state = lingers
      ? "no longer fails on most nodes, and drains these unless they pass it soon"
      : "fails on most nodes, so it drains none";
    return `the check ${check} ${state}: ${namesText(names, 100)}`;
  }

  /** Discards the failures of removed nodes. A node that is not up keeps only those for which it is drained. */
  #discardOutdated(): void {
    const { checks, directory } = this.#deps;
    for (const nodeId of checks.failures.keys()) {
      const node = directory.byId(nodeId);
      if (node === undefined) checks.forget(nodeId);
      else if (!this.#isUp(node)) checks.retain(nodeId, (check) => this.#isDrainedFor(nodeId, check));
    }
  }

  #isDrainedFor(nodeId: number, check: string): boolean {
    return this.#deps.jobRules.of(nodeId).unhealthy?.some((each) => each.check === check) === true;
  }

  /** Returns the failures that would drain a node that is up. */
  #failing(): (Failing & { check: string })[] {
    const { checks, directory } = this.#deps;
    return [...checks.failures].flatMap(([nodeId, failures]) => {
      const node = directory.byId(nodeId);
      if (node === undefined || !this.#isUp(node)) return [];
      return failures
        .filter(({ check }) => checks.drains(node, check) && checks.followsAlarm(node, check))
        .map(({ check, sinceMs }) => ({
          check,
          nodeId,
          sinceMs,
          isDrained: this.#isDrainedFor(nodeId, check),
        }));
    });
  }

  #updateAlarms(nowMs: number): void {
    const { checks, directory, log } = this.#deps;
    const byCheck = Map.groupBy(this.#failing(), ({ check }) => check);
    const alarms = new Map<string, Alarm>();
    for (const [check, failing] of byCheck) {
      const hasAtLeast = (count: number): boolean => {
        let left = count;
        return directory
          .nodes()
          .some((node) => this.#isUp(node) && checks.isSubjectTo(node, check) && --left === 0);
      };
      const alarm = nextAlarm(this.#alarms.get(check), failing, hasAtLeast, nowMs);
      if (alarm === undefined) continue;
      alarms.set(check, alarm);
      if (!this.#alarms.has(check)) log.warn({ check }, this.#alarmText(check, alarm));
    }
    for (const check of this.#alarms.keys())
      if (!alarms.has(check)) log.info({ check }, "the health check no longer fails on most nodes");
    this.#alarms = alarms;
  }

  async #updateRules(nowMs: number): Promise<void> {
    const { checks, directory, jobRules } = this.#deps;
    const changes = new Map<number, { before: readonly FailedCheck[]; after: readonly FailedCheck[] }>();
    for (const nodeId of new Set([...checks.failures.keys(), ...this.#drained])) {
      const node = directory.byId(nodeId);
      const before = jobRules.of(nodeId).unhealthy ?? [];
      const after = node === undefined ? [] : this.#reasonsToDrain(node, nowMs);
      if (!isDeepStrictEqual(before, after)) changes.set(nodeId, { before, after });
    }
    if (changes.size === 0) return;
    await jobRules.change([...changes.keys()], (rules, nodeId) => {
      const unhealthy = changes.get(nodeId)?.after ?? [];
      return unhealthy.length === 0 ? without(rules, "unhealthy") : { ...rules, unhealthy };
    });
    for (const [nodeId, { before, after }] of changes) {
      if (after.length === 0) this.#drained.delete(nodeId);
      else this.#drained.add(nodeId);
      const names = (failures: readonly FailedCheck[]): string => failures.map(({ check }) => check).join();
      if (names(before) !== names(after)) this.#recordChange(nodeId, after, nowMs);
    }
  }

  #reasonsToDrain(node: ClusterNode, nowMs: number): FailedCheck[] {
    const { checks } = this.#deps;
    return (checks.failures.get(node.id) ?? []).flatMap(({ confirmMs, ...failure }) => {
      const { check, sinceMs } = failure;
      if (!checks.drains(node, check) || this.#alarms.get(check)?.nodeIds.has(node.id) === true) return [];
      return this.#isDrainedFor(node.id, check) || nowMs - sinceMs >= confirmMs ? [failure] : [];
    });
  }

  #isUp(node: ClusterNode): boolean {
    return this.#deps.tracker.stateOf(node).phase === "up";
  }

  #recordChange(nodeId: number, failures: readonly FailedCheck[], atMs: number): void {
    const { directory, tracker } = this.#deps;
    const node = directory.byId(nodeId);
    // An event of a node that is booting would count as progress of its boot.
    const subject = node !== undefined && this.#isUp(node) ? tracker.subjectOf(node) : undefined;
    if (subject === undefined) return;
    const change = failures.length === 0 ? "recovered" : "failed";
    const message =
      change === "failed"
        ? `takes no new work: ${failuresText(failures)}`
        : "is no longer drained for a health check";
    tracker.record({ kind: "health", ...subject, atMs, change, message });
  }
}
