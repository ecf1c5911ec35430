import { mkdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { AppError, errnoOf } from "../lib/errors.ts";
import { hostArchitecture } from "../model/image-architecture.ts";
import { pinnedNode, workerEntryPoints } from "../paths.ts";
import { maxMachines } from "./addresses.ts";
import { checkLab, type LabNeeds, readLabHost } from "./checks.ts";
import { bringUpHead, type ConnectHead, killHead, type LabHead, prepareHead } from "./head.ts";
import { type Acceleration, probeAcceleration } from "./kvm-probe.ts";
import { addMachine, type NewMachine, newMachine, registerMachine, type WantedMachine } from "./machines.ts";
import { makeNetwork } from "./network.ts";
import { inNamespace, namespaceExists } from "../system/namespace.ts";
import { type LabPaths, labPaths, nameFlag } from "./paths.ts";
import { identify, isRunning, startDetached } from "../os/processes.ts";
import { type Accelerator, qemuProgram } from "./qemu.ts";
import { removeLab } from "./removal.ts";
import { changeState, openState, readState, stateVersion, writeState } from "./state.ts";
import { type LabStatus, readStatus } from "./status.ts";
import { type WaitContext, watchUntilUp } from "./waiting.ts";
import type { LabAddresses } from "./lab-subnet.ts";

export type LabUpOptions = {
  /** Empty for the lab without a name. */
  name: string;
  /** Of each machine. */
  machines: readonly WantedMachine[];
  /** Subnet, head address and DHCP pool. */
  addresses: LabAddresses;
  image: string;
  imageStore: string;
  accelerator: "auto" | Accelerator;
  /** Tells the head of the nodes; absent: the machines are its nodes. */
  describeNodes?: (head: LabHead) => Promise<void>;
  /** False: come back as soon as the machines run. */
  wait: boolean;
  /** So many boot at a time, where they are waited for: the next is switched on when one is up. */
  atOnce: number;
  timeoutMs: number;
  /** Leave a lab that failed as it is. */
  keep: boolean;
  /** Sets `cluster.rootJobs` in the head's configuration. */
  rootJobs?: boolean;
};

/** Dependencies that the CLI supplies to a lab. */
export type LabContext = WaitContext & {
  searchPath: string;
  findImage: LabNeeds["findImage"];
  /** Called with a message at each stage. */
  say: (line: string) => void;
};

/** Longer than a signal takes from the kernel to our handler. */
const interruptMs = 200;

/**
 * Creates a lab (namespace, head and machines) and waits until all nodes are up. Removes the lab if it is
 * interrupted, or if it fails and `keep` is not set.
 */
export async function labUp(options: LabUpOptions, context: LabContext): Promise<LabStatus> {
  const paths = labPaths(options.name);
  if (options.machines.length > maxMachines) {
    throw new AppError("invalid", `a lab can have at most ${maxMachines} machines`);
  }
  const machines = options.machines.map((wanted, at) => newMachine(at + 1, wanted));
  refuseSecond(paths);
  checkLab({ ...options, machines, findImage: context.findImage }, readLabHost(context.searchPath));
  claim(paths);
  try {
    return await makeLab(paths, options, machines, context);
  } catch (error) {
    // Ctrl-C also reaches a process that has just been started and is not in a session of its own yet: its end may be
    // seen a moment before our own handler runs.
    await sleep(interruptMs);
    if (context.signal.aborted || !options.keep) await removeLab(paths);
    context.signal.throwIfAborted();
    throw error;
  }
}

export async function labStatus(name: string, connect: ConnectHead): Promise<LabStatus> {
  const paths = labPaths(name);
  return readStatus(paths, openState(paths), connect);
}

/** Removes the lab. @returns false when there was none */
export async function labDown(name: string): Promise<boolean> {
  return removeLab(labPaths(name));
}

/** Kills the lab's head with SIGKILL to simulate a crash. */
export async function labKillHead(name: string): Promise<void> {
  await killHead(labPaths(name));
}

/** Restarts the head of a lab after it has exited. */
export async function labStartHead(
  name: string,
  context: Pick<LabContext, "connectHead" | "signal">,
): Promise<void> {
  await bringUpHead(labPaths(name), context);
}

function refuseSecond(paths: LabPaths): void {
  const state = readState(paths.state);
  const hint = `provision lab down${nameFlag(paths)}`;
  if (isRunning(state?.maker))
    throw new AppError("conflict", "another `provision lab up` is still running for this lab", { hint });
  if (isRunning(state?.head)) throw new AppError("conflict", "the lab is already up", { hint });
}

/** The directory is the lock: only one `lab up` can make it. */
function claim(paths: LabPaths): void {
  const remains = new AppError(
    "conflict",
    `an earlier lab was not removed completely: ${paths.directory} or its network namespace still exists`,
    {
      hint: `provision lab down${nameFlag(paths)}`,
    },
  );
  if (namespaceExists(paths.namespace)) throw remains;
  try {
    mkdirSync(paths.directory, { mode: 0o755 });
  } catch (error) {
    throw errnoOf(error) === "EEXIST" ? remains : error;
  }
}

async function makeLab(
  paths: LabPaths,
  options: LabUpOptions,
  machines: readonly NewMachine[],
  context: LabContext,
): Promise<LabStatus> {
  const { say, signal } = context;
  const maker = identify(process.pid);
  writeState(paths.state, {
    version: stateVersion,
    ...(maker === undefined ? {} : { maker }),
    accelerator: "tcg",
    acceleratorReason: "KVM has not been tested yet",
    createdAtMs: Date.now(),
    subnet: options.addresses.subnet,
    machines: [],
  });
  await makeNetwork(paths.namespace, options.addresses);
  signal.throwIfAborted();
  const acceleration = await accelerationFor(paths, options.accelerator, machines);
  changeState(paths.state, (state) => ({
    ...state,
    accelerator: acceleration.accelerator,
    acceleratorReason: acceleration.reason,
  }));
  say(`using accelerator ${acceleration.accelerator.toUpperCase()}: ${acceleration.reason}`);
  signal.throwIfAborted();
  // All nodes share the kernel arguments, so one emulated machine gives all of them those for emulation.
  const accelerator = machines.some(isForeign) ? "tcg" : acceleration.accelerator;
  await prepareHead(paths, { ...options, accelerator });
  const client = await bringUpHead(paths, context);
  await startWatchdog(paths);
  say(`the head is running in network namespace ${paths.namespace}`);
  await options.describeNodes?.(client);
  const startedAtMs = performance.now();
  for (const [on, machine] of machines.entries()) {
    signal.throwIfAborted();
    if (options.wait && on >= options.atOnce)
      await watchUntilUp(paths, { ...options, startedAtMs, booting: options.atOnce - 1 }, context);
    if (options.describeNodes === undefined) await registerMachine(client, machine);
    await addMachine(paths, machine);
  }
  if (options.wait) return watchUntilUp(paths, { ...options, startedAtMs, booting: 0 }, context);
  return readStatus(paths, openState(paths), context.connectHead);
}

function isForeign({ architecture }: NewMachine): boolean {
  return architecture !== hostArchitecture;
}

async function accelerationFor(
  paths: LabPaths,
  wanted: LabUpOptions["accelerator"],
  machines: readonly NewMachine[],
): Promise<Acceleration> {
  const limit = `KVM runs only ${hostArchitecture} machines on this host`;
  if (machines.length > 0 && machines.every(isForeign)) return { accelerator: "tcg", reason: limit };
  const qemu = inNamespace(paths.namespace, [qemuProgram(hostArchitecture)]);
  const { accelerator, reason } =
    wanted === "auto"
      ? await probeAcceleration(qemu, `${paths.directory}/boot-sector`)
      : { accelerator: wanted, reason: "selected by --accelerator or PROVISION_LAB_ACCELERATOR" };
  const isPartial = accelerator === "kvm" && machines.some(isForeign);
  return { accelerator, reason: isPartial ? `${reason}; ${limit}` : reason };
}

/** See watchdog.ts. */
async function startWatchdog(paths: LabPaths): Promise<void> {
  const argv = [pinnedNode, workerEntryPoints.labWatchdog, paths.name];
  await startDetached(inNamespace(paths.namespace, argv), `${paths.directory}/watchdog.log`);
}
