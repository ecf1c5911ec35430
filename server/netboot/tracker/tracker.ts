import { type Hardware, lostAfterMs, type NodeProblem, type NodeReport } from "../../../common/contract.ts";
import { type Clock, type ClockStep, onClockStep } from "../../base/lib/clock.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { BootEvent, Subject } from "../../state/model/boot-event.ts";
import type {
  Boot,
  BootFacts,
  NodeState,
  RecordedEvent,
  TrackerBatch,
} from "../../state/model/boot-record.ts";
import { nodeOfSeen } from "../../state/model/boot-identity.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode, DiscoveredMachine } from "../../state/model/node.ts";
import { type Phase, stepIndex } from "../../state/model/phase.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import { bondChanges } from "./bond-changes.ts";
import { Bus } from "./bus.ts";
import { Contacts } from "./contacts.ts";
import { EventTimes } from "./event-times.ts";
import { HeldEvents } from "./held-events.ts";
import { HeardOrder } from "./last-seen.ts";
import { Journal } from "./journal.ts";
import {
  moveNodeTimes,
  newNodeBootState,
  type NodeBootState,
  type NodeStatus,
  nodeStatus,
  reportOfBoot,
} from "./node-status.ts";
import {
  isKept,
  isOwnEvent,
  isWithinRate,
  newBootState,
  type BootState,
  type Step,
  stepOf,
} from "./boot-state.ts";
import {
  machineSeen,
  type UnknownMachine,
  type UnknownMachineLimits,
  UnknownMachines,
} from "./unknown-machines.ts";

/** The database operations that the tracker uses. */
export type TrackerStore = {
  load: () => Promise<{
    /** The state and the current boot of each node. */
    states: { state: NodeState; boot: Boot | undefined; facts?: BootFacts }[];
    /** The unknown machines with their last boots, in the order last seen. */
    discovered: { machine: DiscoveredMachine; boot: Boot | undefined }[];
    lastBootId: number;
    lastSequence: number;
  }>;
  save: (batch: TrackerBatch) => Promise<void>;
  hardwareOf: (nodeIds: readonly number[]) => Promise<Map<number, Hardware>>;
};

export type TrackerDeps = {
  directory: Directory;
  store: TrackerStore;
  clock: Clock;
  log: Log;
  unknownMachineLimits?: UnknownMachineLimits;
  /** Called for every DHCP offer, even if its event is delayed (HeldEvents) or dropped by a rate limit. */
  onOffered?: (event: BootEvent & { kind: "offered" }, node: ClusterNode | undefined) => void;
};

/** The interval for checking for silent nodes. */
const lookEveryMs = 500;
/** The interval for storing the time of a node's heartbeat. It is long, because the stored time is used only for display. */
const heartbeatWriteMs = 300_000;
/** The maximum number of nodes to mark as lost in one iteration of the event loop. */
const lostAtOnce = 1000;
/** The interval for discarding the state of nodes that were removed from the inventory. */
const sweepEveryMs = 600_000;

/** Tracks the boot phase of every machine. No other class sets phases. Events are saved in batches, so that `record` never blocks. */
export class Tracker {
  readonly contacts: Contacts;
  readonly #deps: TrackerDeps;
  readonly #bus = new Bus<RecordedEvent>();
  readonly #nodes = new Map<number, NodeBootState>();
  /** Unknown machines are keyed by MAC address, because they have no name or ID. */
  readonly #unknownMachines: UnknownMachines;
  /** Tracks how long each node that is up has been silent. */
  readonly #heard = new HeardOrder();
  readonly #foundProblems = new Map<number, readonly NodeProblem[]>();
  readonly #held = new HeldEvents();
  readonly #journal: Journal;
  readonly #eventTimes = new EventTimes();
  #sweptMs = 0;
  #bootId = 0;
  #sequence = 0;
  #timer: NodeJS.Timeout | undefined;
  #hardwareRevision = 0;

  constructor(deps: TrackerDeps) {
    this.#deps = deps;
    this.contacts = new Contacts(deps.directory);
    this.#unknownMachines = new UnknownMachines(deps.unknownMachineLimits);
    this.#journal = new Journal({
      save: (batch) => deps.store.save(batch),
      state: (nodeId) => this.#stateOf(nodeId),
      machine: (mac) => this.#unknownMachines.get(mac)?.machine,
      log: deps.log,
    });
    onClockStep(({ move }) => this.#moveTimes(move));
  }

  async load(): Promise<void> {
    const loaded = await this.#deps.store.load();
    const nowMs = this.#deps.clock.nowMs();
    this.#sweptMs = nowMs;
    this.#bootId = loaded.lastBootId;
    this.#sequence = loaded.lastSequence;
    for (const { machine, boot } of loaded.discovered) {
      const bootState = { ...newBootState(boot?.startedAtMs ?? machine.firstSeenMs), boot, machine };
      if (boot !== undefined) bootState.phase = "offered";
      this.#remember(bootState);
    }
    for (const { state, boot, facts } of loaded.states) {
      const { nodeId, phase, phaseSinceMs, lastHeartbeatMs } = state;
      const stored = { ...facts, phase, boot, lastHeartbeatMs, savedHeartbeatMs: lastHeartbeatMs ?? 0 };
      this.#nodes.set(nodeId, { ...newNodeBootState(phaseSinceMs), ...stored });
      if (phase === "up") this.#heard.hear(nodeId, nowMs);
    }
    // The clock may have been set back since these times were stored.
    this.#moveTimes((atMs) => Math.min(atMs, nowMs));
  }

  /** Starts to check for silent nodes. No node is marked as lost during the first `graceMs`. */
  start(graceMs = 0): void {
    let skipped = Math.ceil(graceMs / lookEveryMs);
    this.#timer = setInterval(() => {
      if (skipped > 0) skipped -= 1;
      else this.#lookOn();
    }, lookEveryMs);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    for (const [id, { phase }] of this.#nodes) if (phase === "up") this.#journal.state(id);
    await this.#journal.stop();
  }

  /** Records an event that one of the servers observed. */
  record = (event: BootEvent): void => {
    const { directory } = this.#deps;
    const node = event.nodeId === undefined ? directory.byMac(event.mac) : directory.byId(event.nodeId);
    if (event.kind === "offered") this.#deps.onOffered?.(event, node);
    if (node === undefined) this.#recordUnknownMachine(event);
    else if (this.#wouldInterrupt(node, event)) this.#held.hold(node.id, event);
    else this.#recordNode(event, node);
  };

  /** Processes a node's full report. */
  heartbeat(node: ClusterNode, report: NodeReport): void {
    const bootState = this.#hear(node, report.uptimeSeconds);
    if (report.hardware !== undefined) {
      this.#journal.hardware(node.id, report.hardware);
      this.#hardwareRevision += 1;
    }
    const bondsBefore = reportOfBoot(bootState)?.bonds;
    bootState.latest = { report, bootId: bootState.boot?.id, isOutdated: false };
    const subject = this.subjectOf(node);
    if (subject === undefined) return;
    for (const change of bondChanges(bondsBefore, report.bonds ?? []))
      this.record({ kind: "bond", ...subject, atMs: this.#deps.clock.nowMs(), ...change });
  }

  /** Processes a heartbeat that carries only the load. Returns false if the tracker needs a full report. */
  stillAlive(
    node: ClusterNode,
    { uptimeSeconds, load }: Pick<NodeReport, "uptimeSeconds" | "load">,
  ): boolean {
    // Only a report can end a boot, because the system before it may still be sending heartbeats.
    const phase = this.#nodes.get(node.id)?.phase;
    if (phase !== "up" && phase !== "lost") return false;
    const bootState = this.#hear(node, uptimeSeconds);
    const { latest, boot } = bootState;
    if (latest === undefined || latest.bootId !== boot?.id) {
      bootState.latest = {
        report: { uptimeSeconds, load },
        bootId: boot?.id,
        isOutdated: true,
        hasOnlyLoad: true,
      };
      return false;
    }
    // A copy would outlive the next garbage collections, which makes them slower.
    latest.report.uptimeSeconds = uptimeSeconds;
    latest.report.load = load;
    return !latest.isOutdated;
  }

  /** Processes a node's report of what delays its boot. The node repeats it every few seconds, so it is not stored as an event. */
  waiting(node: ClusterNode, waitingFor: string): void {
    const atMs = this.#deps.clock.nowMs();
    const subject = this.subjectOf(node);
    const bootState = this.#bootStateOf(node);
    const step = stepIndex(bootState.phase);
    // A node sends this report only after it has mounted its root. Record the `root` step, in case the initrd's report of it was lost.
    if (subject !== undefined && step >= stepIndex("overlay") && step < stepIndex("root"))
      this.record({ kind: "root", ...subject, atMs });
    bootState.wait = { waitingFor, atMs };
  }

  /** Marks nodes as lost if they were up and have been silent for too long. Returns true if more such nodes may remain. */
  lookForSilence(): boolean {
    const nowMs = this.#deps.clock.nowMs();
    const silent = this.#heard.silentFor(lostAfterMs, nowMs, lostAtOnce);
    for (const { nodeId, silentMs } of silent) {
      const node = this.#deps.directory.byId(nodeId);
      const subject = node === undefined ? undefined : this.subjectOf(node);
      if (node === undefined || subject === undefined) this.#heard.forget(nodeId);
      else if (!this.#beginHeldBoot(node)) this.record({ kind: "lost", ...subject, atMs: nowMs, silentMs });
    }
    if (Math.abs(nowMs - this.#sweptMs) >= sweepEveryMs) this.#sweep(nowMs);
    return silent.length >= lostAtOnce;
  }

  stateOf(node: ClusterNode): NodeState {
    const state = this.#stateOf(node.id);
    if (state === undefined) return { nodeId: node.id, phase: "new", phaseSinceMs: node.addedAtMs };
    // Report a node that boots from its disk as `local`, not as lost or failed, because the system on that disk sends no heartbeats.
    const isSilent = state.phase === "lost" || state.phase === "failed";
    return isSilent && bootsLocally(node, this.#deps.directory) ? { ...state, phase: "local" } : state;
  }

  /** Returns the firmware type in the latest boot request from a NIC of a node. */
  firmwareOf(node: ClusterNode, mac: Mac): string | undefined {
    const firmware = this.#nodes.get(node.id)?.firmware;
    // Fall back to the record of unknown machines, because the node may have been added to the inventory after its DHCP request.
    return firmware?.mac === mac ? firmware.name : this.#unknownMachines.get(mac)?.machine.firmware;
  }

  /** Returns the firmware type in a node's latest boot request, and the image version that it fetched last. */
  bootFactsOf(node: ClusterNode): { firmware: string | undefined; image: string | undefined; phase: Phase } {
    const { firmware, image, phase = "new" } = this.#nodes.get(node.id) ?? {};
    const waiting = (): string | undefined =>
      node.macs.map((mac) => this.machineAt(mac)?.firmware).find((name) => name !== undefined);
    return { firmware: firmware?.name ?? waiting(), image, phase };
  }

  /** Returns when the node's latest boot began. */
  bootStartMs(node: ClusterNode): number | undefined {
    return this.#nodes.get(node.id)?.boot?.startedAtMs;
  }

  statusOf(node: ClusterNode): NodeStatus {
    return nodeStatus(this.#nodes.get(node.id), this.#foundProblems.get(node.id));
  }

  /** Sets the problems that the head has found on a node, such as missing hardware. Its status lists them with those that it reports. */
  setFoundProblems(nodeId: number, problems: readonly NodeProblem[]): void {
    if (problems.length === 0) this.#foundProblems.delete(nodeId);
    else this.#foundProblems.set(nodeId, problems);
  }

  /** Returns true if the head has a full report of the node's current boot. Until then, the node's status shows no problems. */
  hasReportOf(node: ClusterNode): boolean {
    return this.reportOf(node) !== undefined;
  }

  /** Returns the latest full report of the node's current boot. */
  reportOf(node: ClusterNode): NodeReport | undefined {
    const state = this.#nodes.get(node.id);
    return state === undefined || state.latest?.hasOnlyLoad === true ? undefined : reportOfBoot(state);
  }

  /** Marks the job data in the node's latest report as outdated. Called when the node's job rules change. */
  forgetJobs(node: ClusterNode): void {
    const { latest } = this.#bootStateOf(node);
    if (latest !== undefined) latest.isOutdated = true;
  }

  /** Returns the last reported hardware by node ID. It is only needed for display, so it is read from the database. */
  async hardwareOf(nodeIds: readonly number[]): Promise<Map<number, Hardware>> {
    await this.flush();
    return this.#deps.store.hardwareOf(nodeIds);
  }

  /** Increases whenever a node has reported its hardware. */
  hardwareRevision(): number {
    return this.#hardwareRevision;
  }

  /** Returns the last boot of a node, or of an unknown machine by its MAC address. */
  lastBootOf(subject: ClusterNode | Mac): Boot | undefined {
    return typeof subject === "string"
      ? this.#unknownMachines.get(subject)?.boot
      : this.#nodes.get(subject.id)?.boot;
  }

  /** Returns the node ID and the MAC address to put in the node's events. Returns undefined if no MAC address is known for the node. */
  subjectOf(node: ClusterNode): Subject | undefined {
    const booted = this.#nodes.get(node.id)?.boot?.mac;
    const owner = booted === undefined ? undefined : this.#deps.directory.byMac(booted);
    // Prefer the NIC of the last boot, unless the inventory now assigns that NIC to another node.
    const isOwn = owner === undefined || owner.id === node.id;
    // If the node has no NIC left, use the boot NIC anyway, because the event that reports the node as lost needs a MAC address.
    const mac = isOwn ? (booted ?? node.macs[0]) : (node.macs[0] ?? booted);
    return mac === undefined ? undefined : { mac, nodeId: node.id };
  }

  /** Returns the record of a NIC from the time when it was not in the inventory. */
  machineAt(mac: Mac): DiscoveredMachine | undefined {
    return this.#unknownMachines.get(mac)?.machine;
  }

  phaseOfMachine(mac: Mac): Phase {
    return this.#unknownMachines.get(mac)?.phase ?? "new";
  }

  /** Returns the node whose identifiers (such as the UUID) match the ones that this formerly unknown machine sent by DHCP. */
  nodeSeenAt(mac: Mac): ClusterNode | undefined {
    const machine = this.#unknownMachines.get(mac)?.machine;
    return machine === undefined ? undefined : nodeOfSeen(machine, this.#deps.directory);
  }

  /** Returns the machines that sent a boot request and are not in the inventory, in the order first seen. */
  discovered(): DiscoveredMachine[] {
    const { directory } = this.#deps;
    return [...this.#unknownMachines.values()]
      .map(({ machine }) => machine)
      .filter((machine) => nodeOfSeen(machine, directory) === undefined)
      .sort((one, other) => one.firstSeenMs - other.firstSeenMs);
  }

  /** Returns a stored event with its time converted to the present clock, so that its age is right. */
  onPresentClock(recorded: RecordedEvent): BootEvent {
    return this.#eventTimes.convert(recorded);
  }

  subscribe(listener: (event: RecordedEvent) => void): () => void {
    return this.#bus.subscribe(listener);
  }

  /** Resolves once everything recorded before the call has been written, or a write has failed. */
  flush(): Promise<void> {
    return this.#journal.flush();
  }

  #moveTimes(move: ClockStep["move"]): void {
    this.#eventTimes.add(this.#sequence, move);
    this.#held.moveTimes(move);
    this.contacts.moveTimes(move);
    for (const [id, state] of this.#nodes) if (moveNodeTimes(state, move)) this.#journal.state(id);
    for (const mac of this.#unknownMachines.moveTimes(move)) this.#journal.machine(mac);
  }

  /** Checks for silent nodes in batches, so that the head still handles packets when a failed switch cuts off a whole rack. */
  #lookOn(): void {
    if (this.lookForSilence()) setImmediate(() => this.#lookOn());
  }

  /** Records that a node's agent is running. */
  #hear(node: ClusterNode, uptimeSeconds: number): NodeBootState {
    const atMs = this.#deps.clock.nowMs();
    const bootState = this.#bootStateOf(node);
    const warning = this.#held.discard(node.id, atMs);
    if (warning !== undefined) this.record(warning);
    const subject = bootState.phase === "up" || bootState.phase === "down" ? undefined : this.subjectOf(node);
    if (subject !== undefined && bootState.phase === "lost")
      this.record({ kind: "returned", ...subject, atMs });
    else if (subject !== undefined) this.record({ kind: "up", ...subject, atMs, uptimeSeconds });
    // All nodes are stored at the same time, because each write costs every member of a pair several disk blocks.
    if (Math.floor(atMs / heartbeatWriteMs) !== Math.floor(bootState.savedHeartbeatMs / heartbeatWriteMs)) {
      bootState.savedHeartbeatMs = atMs;
      this.#journal.state(node.id);
    }
    bootState.lastHeartbeatMs = atMs;
    if (bootState.phase === "up") this.#heard.hear(node.id, atMs);
    return bootState;
  }

  #wouldInterrupt(node: ClusterNode, event: BootEvent): boolean {
    const bootState = this.#nodes.get(node.id);
    return bootState?.phase === "up" && stepOf(bootState, event).begins;
  }

  /** Records the delayed boot events of a node that stopped reporting, because it was probably reset. Returns true if a boot started. */
  #beginHeldBoot(node: ClusterNode): boolean {
    for (const event of this.#held.take(node.id)) this.#recordNode(event, node);
    return this.stateOf(node).phase !== "up";
  }

  #recordNode(event: BootEvent, node: ClusterNode): void {
    const bootState = this.#bootStateOf(node);
    const step = stepOf(bootState, event);
    if (event.kind === "offered" && event.client !== "system")
      bootState.firmware = { mac: event.mac, name: event.firmware };
    if (event.kind === "kernel" || event.kind === "initrd") bootState.image = event.file;
    // Ignore the DHCP renewal of a running system if the head has no record of that system's boot.
    if (!step.begins && bootState.boot === undefined && event.kind === "offered") return;
    if (!isWithinRate(bootState, event, step)) return;
    this.#advance(bootState, event, step, node.id);
    if (step.begins) bootState.wait = undefined;
    if (event.kind === "stopping" || event.kind === "powered-off") this.#held.take(node.id);
    if (bootState.phase !== "up") this.#heard.forget(node.id);
    else if (!this.#heard.has(node.id)) this.#heard.hear(node.id, this.#deps.clock.nowMs());
    this.#journal.state(node.id);
  }

  #recordUnknownMachine(event: BootEvent): void {
    const known = this.#unknownMachines.get(event.mac);
    const bootState = known ?? newBootState(event.atMs);
    const step = stepOf(bootState, event);
    if (!step.begins && bootState.boot === undefined) return;
    if (known === undefined && !this.#unknownMachines.admits(event.atMs)) return;
    if (!isWithinRate(bootState, event, step)) return;
    this.#advance(bootState, event, step, undefined);
    this.#remember(Object.assign(bootState, { machine: machineSeen(known?.machine, event) }));
    this.#journal.machine(event.mac);
  }

  #advance(bootState: BootState, event: BootEvent, step: Step, nodeId: number | undefined): void {
    let begun: Boot | undefined;
    if (step.begins || bootState.boot === undefined) {
      this.#bootId += 1;
      begun = { id: this.#bootId, mac: event.mac, startedAtMs: event.atMs, nodeId };
      bootState.boot = begun;
      bootState.events = 0;
      bootState.ownEvents = 0;
      bootState.incidents = 0;
    }
    bootState.phase = step.phase;
    bootState.phaseSinceMs = step.phaseSinceMs;
    if (event.kind === "incident") bootState.incidents += 1;
    else bootState.events += 1;
    if (isOwnEvent(event)) bootState.ownEvents += 1;
    this.#sequence += 1;
    const recorded = { sequence: this.#sequence, bootId: bootState.boot?.id ?? 0, nodeId, event, begun };
    if (isKept(bootState, event)) this.#journal.event(recorded);
    this.#bus.publish(recorded);
  }

  #remember(entry: UnknownMachine): void {
    for (const mac of this.#unknownMachines.seen(entry)) this.#journal.forget(mac);
  }

  #bootStateOf(node: ClusterNode): NodeBootState {
    let bootState = this.#nodes.get(node.id);
    if (bootState === undefined) {
      bootState = newNodeBootState(node.addedAtMs);
      this.#nodes.set(node.id, bootState);
    }
    return bootState;
  }

  #stateOf(nodeId: number): NodeState | undefined {
    const bootState = this.#nodes.get(nodeId);
    if (bootState === undefined) return undefined;
    const { phase, phaseSinceMs, boot, lastHeartbeatMs } = bootState;
    return { nodeId, phase, phaseSinceMs, bootId: boot?.id, lastHeartbeatMs };
  }

  #sweep(nowMs: number): void {
    this.contacts.sweep();
    this.#sweptMs = nowMs;
    for (const nodeId of this.#nodes.keys()) {
      if (this.#deps.directory.byId(nodeId) === undefined) this.#nodes.delete(nodeId);
    }
  }
}
