import { setPriority } from "node:os";
import { workerData } from "node:worker_threads";
import { orUndefined } from "../../../base/lib/errors.ts";
import { inBatches } from "../../../base/lib/steps.ts";
import type { ReadMessage, ReadRequest } from "./read-aside.ts";
import { firstErrors, readCluster } from "./read-cluster.ts";

/** The main thread copies one message at a time, and serves requests in between. */
const nodesPerMessage = 1000;

/** A thread of its own: reads one cluster file, and ends. */
function answer({ text, file, sources, found, port }: ReadRequest): void {
  const post = (message: ReadMessage): void => port.postMessage(message, []);
  const { description, errors, warnings, suspects, placed } = readCluster(text, file, sources);
  post({
    groups: description.groups,
    services: description.services ?? [],
    errors: firstErrors([...errors, ...found.map(placed)]),
    ownErrors: errors.length,
    warnings,
    suspects,
  });
  if (found.length === 0) for (const nodes of inBatches(description.nodes, nodesPerMessage)) post({ nodes });
}

// The priority applies to this thread alone (setpriority(2)), so that packets go first on a single processor.
// The call fails without privileges if the process already has a lower priority.
orUndefined(() => setPriority(10));
answer(workerData as ReadRequest);
