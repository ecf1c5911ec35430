import type { NodeReport, PhaseReport, RebootWhen } from "../../common/contract.ts";
import type { Proof } from "../boot/credentials.ts";
import { type Clock, systemClock } from "../lib/clock.ts";
import type { BootEvent, Subject } from "../model/boot-event.ts";
import type { ClusterNode } from "../model/node.ts";
import type { WipeOrders } from "../store/wipe-orders.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<
  UseCaseDeps,
  "tracker" | "storage" | "jobRules" | "wipeOrders" | "credentials" | "access" | "addresses" | "registry"
> & {
  liveUpdates: Pick<UseCaseDeps["liveUpdates"], "reported">;
  frontend: Pick<UseCaseDeps["frontend"], "connectionsOf">;
  slurm: Pick<UseCaseDeps["slurm"], "jobsOn">;
};

/** The versions of the member list and the files that a node should have, and whether it should reboot. */
type Instructions = {
  membersVersion: string;
  filesVersion: string | undefined;
  reboot: RebootWhen | undefined;
};

/** Processes what the initrd and the agent of a node send. The caller has authenticated the node. */
export class NodeReportUseCases {
  readonly #deps: Deps;
  readonly #clock: Clock;

  constructor(deps: Deps, clock: Clock = systemClock) {
    this.#deps = deps;
    this.#clock = clock;
  }

  /** Records a phase. A node that waits for a mount receives a pending reboot request, so that it can get corrected settings. */
  phase(node: ClusterNode, report: PhaseReport): RebootWhen | undefined {
    const { tracker, jobRules } = this.#deps;
    if (report.phase === "waiting") {
      tracker.waiting(node, report.message ?? "an unknown cause");
      return jobRules.of(node.id).rebooting === undefined ? undefined : "now";
    }
    const subject = tracker.subjectOf(node);
    if (subject !== undefined) tracker.record(eventOf(report, subject, this.#clock.nowMs()));
    return undefined;
  }

  /** Exchanges a boot token for a credential. Returns false if the token is invalid or already used. */
  async exchangeToken(node: ClusterNode, token: string, proof: Proof, digest: string): Promise<boolean> {
    const { jobRules, credentials, addresses } = this.#deps;
    // The reboot request is cleared first, because the node would receive it again as soon as it has a credential.
    if (proof === "boot-token") await jobRules.booted(node.id);
    if (!(await credentials.exchange(node, token, digest))) return false;
    if (proof === "boot-token") addresses.finishBoot(node, this.#clock.nowMs());
    return true;
  }

  /** Records the periodic report that a node has sent from `address`. */
  async report(node: ClusterNode, report: NodeReport, address: string): Promise<Instructions> {
    const { access, tracker, storage, registry, liveUpdates } = this.#deps;
    access.confirm(node, address);
    tracker.heartbeat(node, report);
    if (report.storage !== undefined) storage.heard(node, report.storage);
    registry.heardFrom(node, address);
    const membersVersion = await registry.version(this.#clock.nowMs());
    const filesVersion = await liveUpdates.reported(node, report.updates);
    return { membersVersion, filesVersion, reboot: this.#rebootOf(node) };
  }

  /** Uses up a wipe request before the node carries it out. Returns false if it is used or belongs to another boot. */
  async beginWipe(node: ClusterNode, request: Parameters<WipeOrders["spend"]>[1]): Promise<boolean> {
    const { tracker, wipeOrders } = this.#deps;
    const order = await wipeOrders.spend(node.id, request);
    if (order === undefined) return false;
    const subject = tracker.subjectOf(node);
    const names = order.disks.map(({ serial, path }) => serial ?? path ?? "?").join(", ");
    const message = `started wiping ${names}; the wipe request is now used and will not be repeated`;
    const atMs = this.#clock.nowMs();
    if (subject !== undefined)
      tracker.record({ kind: "storage", ...subject, atMs, change: "wipe-begun", message });
    return true;
  }

  /** Unless it is forced, a requested reboot waits for the node's HTTP connections and Slurm jobs. */
  #rebootOf(node: ClusterNode): RebootWhen | undefined {
    const { jobRules, frontend, slurm } = this.#deps;
    const rules = jobRules.of(node.id);
    if (rules.rebooting === undefined) return undefined;
    if (rules.rebooting.evicts) return "now";
    return (frontend.connectionsOf(node.id) ?? slurm.jobsOn(node, rules)) === undefined
      ? "drained"
      : undefined;
  }
}

function eventOf(report: PhaseReport, subject: Subject, atMs: number): BootEvent {
  const { phase, message, uptimeSeconds } = report;
  const uptime = uptimeSeconds === undefined ? {} : { uptimeSeconds };
  if (phase === "failed")
    return { kind: "failed", ...subject, atMs, message: message ?? "no reason reported" };
  if (phase === "stopping") return { kind: "stopping", ...subject, atMs };
  if (phase === "starting")
    return { kind: "starting", ...subject, atMs, ...uptime, ...(message === undefined ? {} : { message }) };
  return { kind: phase === "up" ? "up" : "root", ...subject, atMs, ...uptime };
}
