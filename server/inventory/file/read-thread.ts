import { setPriority } from "node:os";
import { parentPort, workerData } from "node:worker_threads";
import type { ReadRequest } from "./read-aside.ts";
import { type ClusterText, readCluster } from "./read-cluster.ts";

/** A thread of its own: reads one cluster file, and ends. */
function answer({ text, file, found }: ReadRequest): ClusterText {
  const { description, faults, placed } = readCluster(text, file);
  return { description, faults: [...faults, ...found.map(placed)] };
}

// Of this thread alone (setpriority(2)): where there is one processor, packets go first.
setPriority(10);
parentPort?.postMessage(answer(workerData as ReadRequest), []);
