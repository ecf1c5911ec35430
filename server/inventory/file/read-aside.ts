import { Worker } from "node:worker_threads";
import type { ValidationError } from "../../lib/errors.ts";
import type { Description } from "../../model/description.ts";
import { workerEntryPoints } from "../../paths.ts";
import { checkFaults, type ClusterText } from "./read-cluster.ts";

/** What the thread is given; `found`: faults of the description, whose places in the text are wanted. */
export type ReadRequest = { text: string; file: string; found: readonly ValidationError[] };

/**
 * Parses a cluster file in a worker thread, because a thousand nodes would block the event loop for a third of a second.
 * Errors found later are rare, so `check` parses the text again to locate them.
 */
export async function readClusterAside(
  text: string,
  file: string,
): Promise<{ description: Description; check: (found: readonly ValidationError[]) => Promise<void> }> {
  const { description, faults } = await readInThread({ text, file, found: [] });
  return {
    description,
    check: async (found) => {
      const placed = found.length === 0 ? faults : (await readInThread({ text, file, found })).faults;
      checkFaults(file, placed);
    },
  };
}

function readInThread(request: ReadRequest): Promise<ClusterText> {
  const { promise, resolve, reject } = Promise.withResolvers<ClusterText>();
  const thread = new Worker(workerEntryPoints.clusterFileReader, { workerData: request });
  thread.once("message", resolve);
  thread.once("error", reject);
  thread.once("exit", () =>
    reject(new Error("the worker thread that parses the cluster file exited without a result")),
  );
  return promise;
}
