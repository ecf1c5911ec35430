import { setPriority } from "node:os";
import { workerData } from "node:worker_threads";
import { orUndefined } from "../../../base/lib/errors.ts";
import type { ReadMessage, ReadRequest } from "./read-aside.ts";
import { firstErrors, readCluster } from "./read-cluster.ts";

/** A thread of its own: reads one cluster file, and ends. */
function answer({ text, file, sources, merge, found, port }: ReadRequest): void {
  const { description, errors, warnings, placed } = readCluster(text, file, sources, merge);
  const message: ReadMessage = {
    groups: description.groups,
    nodes: found.length === 0 ? description.nodes : [],
    services: description.services ?? [],
    errors: firstErrors([...errors, ...found.map(placed)]),
    ownErrors: errors.length,
    warnings,
    suspects: description.suspects ?? [],
    ownerOnly: description.ownerOnly ?? [],
  };
  port.postMessage(message, []);
}

// The priority applies to this thread alone (setpriority(2)), so that packets go first on a single processor.
// The call fails without privileges if the process already has a lower priority.
orUndefined(() => setPriority(10));
answer(workerData as ReadRequest);
