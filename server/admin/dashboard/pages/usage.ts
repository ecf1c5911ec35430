import type { RackNode } from "../../use-cases/rack.ts";
import { shareOf } from "../charts.ts";

type Usage = NonNullable<RackNode["usage"]>;

/** Returns the load average of the last minute per hardware thread. At 1, the node is full. */
export function loadPerThread({ load, threads }: Usage): number {
  return load.average[0] / threads;
}

export function usedMemoryBytes({ load, memoryBytes }: Usage): number {
  return Math.max(0, memoryBytes - load.memoryAvailableBytes);
}

/** Returns the used share of the memory, from 0 to 1. */
export function memoryShare(usage: Usage): number {
  return shareOf(usedMemoryBytes(usage), usage.memoryBytes);
}

/** Estimates the share of a node's work that remote jobs cause, counting each as one runnable task. */
export function remoteShare({ load, remoteJobs }: Usage): number {
  return shareOf(remoteJobs, Math.max(remoteJobs, load.average[0]));
}
