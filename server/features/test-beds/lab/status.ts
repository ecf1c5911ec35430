import type { EventResponse } from "../../../state/model/responses/events.ts";
import type { NodeResponse } from "../../../state/model/responses/nodes.ts";
import { type BootStep, bootSteps, type Phase, stepIndex } from "../../../state/model/phase.ts";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { portsToBoot } from "./boot-loader.ts";
import type { Firmware } from "./firmware.ts";
import { type LabDisk, type LabPort, portName } from "./hardware.ts";
import type { ConnectHead } from "./head.ts";
import { labMembers, type LabPaths, type MemberName } from "./paths.ts";
import { isRunning } from "../../../base/os/processes.ts";
import { hasRunningHead, type LabMachine, type LabState, type NetworkFault } from "./state.ts";

/**
 * `off`: its QEMU does not run; `unregistered`: in no node of the inventory; `unwatched`: the head cannot be asked;
 * else where the head sees it.
 */
export type MachineState = Phase | "off" | "unregistered" | "unwatched";

export type LabNode = {
  name: string;
  architecture: ImageArchitecture;
  firmware: Firmware;
  state: MachineState;
  /** From power on to `up`; null: not yet. */
  secondsToUp: number | null;
  /** Seconds from power on to each step that was reached. */
  phaseSeconds: Partial<Record<BootStep, number>>;
  /** Of the port that it boots from first. */
  mac: string;
  ports: readonly (LabPort & { name: string })[];
  bootPorts: readonly string[];
  disks: readonly LabDisk[];
  tpm: boolean;
  /** The inventory's name and address for it; absent: it is in no node. */
  node?: string;
  ip?: string;
  /** QEMU's process. */
  pid?: number;
  memoryMiB: number;
  cpus: number;
};

/** What `lab status --json` prints. */
export type LabStatus = {
  name: string;
  namespace: string;
  directory: string;
  head: "running" | "stopped";
  /** In a lab with two heads, this shows which members are running. */
  members?: Record<string, "running" | "stopped">;
  accelerator: string;
  acceleratorReason: string;
  /** Absent if the network has no fault. */
  networkFaults?: readonly NetworkFault[];
  nodes: readonly LabNode[];
};

/** Events of one boot; a machine that boots over and over has more, and its newest count. */
const eventsPerMachine = 100;

export async function readStatus(paths: LabPaths, state: LabState, connect: ConnectHead): Promise<LabStatus> {
  const seen = await askHead(paths, state, connect);
  const { networkFaults = [] } = state;
  const memberState = (name: MemberName) =>
    [name, isRunning(state.pair?.processes[name]) ? "running" : "stopped"] as const;
  return {
    name: paths.name,
    namespace: paths.namespace,
    directory: paths.directory,
    head: seen === undefined ? "stopped" : "running",
    ...(state.pair && { members: Object.fromEntries(labMembers.map(memberState)) }),
    accelerator: state.accelerator,
    acceleratorReason: state.acceleratorReason,
    ...(networkFaults.length > 0 && { networkFaults }),
    nodes: state.machines.map((machine) => nodeOf(machine, seen)),
  };
}

type Seen = { nodes: readonly NodeResponse[]; events: readonly EventResponse[] };

/** Returns undefined if the head does not respond, because it may have been killed a moment ago. */
async function askHead(paths: LabPaths, state: LabState, connect: ConnectHead): Promise<Seen | undefined> {
  if (!hasRunningHead(state)) return undefined;
  try {
    const head = connect(paths.socket);
    const limit = Math.max(1, state.machines.length) * eventsPerMachine;
    const [{ nodes }, { events }] = await Promise.all([head.nodes(), head.events(undefined, limit)]);
    return { nodes, events };
  } catch {
    return undefined;
  }
}

function nodeOf(machine: LabMachine, seen: Seen | undefined): LabNode {
  const own = new Set<string>(machine.ports.map(({ mac }) => mac));
  const node = seen?.nodes.find(({ macs }) => macs.some((mac) => own.has(mac)));
  const phaseSeconds = secondsOfSteps(machine, seen?.events ?? []);
  return {
    name: machine.name,
    architecture: machine.architecture,
    firmware: machine.firmware,
    state: stateOf(machine, node, seen),
    secondsToUp: phaseSeconds.up ?? null,
    phaseSeconds,
    mac: portsToBoot(machine)[0]?.mac ?? "",
    ports: machine.ports.map((port) => ({ ...port, name: portName(port) })),
    bootPorts: machine.bootPorts,
    disks: machine.disks,
    tpm: machine.tpm === true,
    ...(node === undefined ? {} : { node: node.name, ip: node.ip }),
    ...(machine.process === undefined || !isRunning(machine.process) ? {} : { pid: machine.process.pid }),
    memoryMiB: machine.memoryMiB,
    cpus: machine.cpus,
  };
}

function stateOf(machine: LabMachine, node: NodeResponse | undefined, seen: Seen | undefined): MachineState {
  if (!isRunning(machine.process)) return "off";
  if (seen === undefined) return "unwatched";
  return node?.phase ?? "unregistered";
}

/** When each step was first reached since the machine was switched on. */
export function secondsOfSteps(
  machine: { ports: readonly Pick<LabPort, "mac">[]; startedAtMs: number },
  events: readonly Pick<EventResponse, "mac" | "kind" | "atMs">[],
): Partial<Record<BootStep, number>> {
  const macs = new Set<string>(machine.ports.map(({ mac }) => mac));
  const own = events.filter(({ mac, atMs }) => macs.has(mac) && atMs >= machine.startedAtMs);
  const seconds: Partial<Record<BootStep, number>> = {};
  for (const step of bootSteps) {
    const first = own.find(({ kind }) => kind === step);
    if (first !== undefined) seconds[step] = Math.round((first.atMs - machine.startedAtMs) / 100) / 10;
  }
  return seconds;
}

/** The machines that have not come up. */
export function notUp({ nodes }: LabStatus): readonly LabNode[] {
  return nodes.filter(({ state }) => state !== "up");
}

/** How many of the boot's steps are behind a machine, for a bar: 0 to `bootSteps.length`. */
export function stepsDone(state: MachineState): number {
  return state === "off" || state === "unregistered" || state === "unwatched" ? 0 : stepIndex(state) + 1;
}
