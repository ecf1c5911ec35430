import { existsSync } from "node:fs";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { namespaceExists, processesIn, removeNamespace } from "../../state/host/namespace.ts";
import { maxMachines } from "./addresses.ts";
import { bmcNamespace, labMembers, type LabPaths, memberPaths } from "./paths.ts";
import {
  endProcesses,
  isRunning,
  type ProcessIdentity,
  signalProcess,
  waitForEnd,
} from "../../base/os/processes.ts";
import { type LabProcesses, readProcesses } from "./state.ts";

/** How long the head may take to stop its parts in order. */
const patienceMs = 10_000;

/**
 * Ends and removes all that a lab consists of, from whatever is found: the namespace with every process in it, the
 * processes that the state names, the directories. Works after a crash at any moment, and twice.
 * @returns false when there was nothing
 */
export async function removeLab(paths: LabPaths): Promise<boolean> {
  const directories = [paths.exported, paths.directory];
  const members = [
    ...labMembers.map((name) => memberPaths(paths, name).namespace),
    ...Array.from({ length: maxMachines }, (_, index) => bmcNamespace(paths, index + 1)),
  ];
  const found =
    directories.some((each) => existsSync(each)) || [paths.namespace, ...members].some(namespaceExists);
  const state = readProcesses(paths.state);
  await endMaker(state);
  // Machines first, without ado; the head is given time to stop its NFS server.
  const machines = state?.machines.flatMap(({ process }) => process ?? []) ?? [];
  for (const machine of machines) signalProcess(machine, "SIGKILL");
  if (state?.head !== undefined) await endProcesses([state.head], patienceMs);
  await waitForEnd(machines, patienceMs);
  // The members get no time: each would only wait for the others.
  for (const namespace of members) await endNamespace(namespace, 0);
  await endNamespace(paths.namespace, patienceMs);
  for (const directory of directories) removeTreeSync(directory);
  return found;
}

async function endNamespace(namespace: string, waitMs: number): Promise<void> {
  if (!namespaceExists(namespace)) return;
  await endProcesses(await processesIn(namespace), waitMs);
  // A head may have started a program just before it ended.
  await endProcesses(await processesIn(namespace), waitMs);
  await removeNamespace(namespace);
}

/** A `lab up` that is still at it would make things behind our back: it gets SIGTERM, and removes what it made. */
async function endMaker(state: LabProcesses | undefined): Promise<void> {
  const maker: ProcessIdentity | undefined = state?.maker;
  if (maker === undefined || maker.pid === process.pid || !isRunning(maker)) return;
  await endProcesses([maker], 30_000);
}
