import { once } from "node:events";
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from "node:worker_threads";
import type { ValidationError } from "../../../base/lib/errors.ts";
import type { Description, Suspect } from "../../model/description.ts";
import type { SourceFile } from "../../model/source-file.ts";
import { workerEntryPoints } from "../../../paths.ts";
import type { ReadDescription } from "../former.ts";
import { throwIfInvalid } from "./read-cluster.ts";

/** The thread gets this input. `found` has the description's errors, whose locations in the text it must find. */
export type ReadRequest = {
  text: string;
  file: string;
  sources: readonly SourceFile[];
  merge: boolean;
  found: readonly ValidationError[];
  port: MessagePort;
};

/** `errors` has the errors to report, and `ownErrors` counts all errors of the text itself. */
export type ReadMessage = Pick<Description, "groups" | "nodes" | "services"> & {
  errors: readonly ValidationError[];
  ownErrors: number;
  warnings: readonly string[];
  suspects: readonly Suspect[];
  ownerOnly: readonly string[];
};

/** Errors beyond these are counted, but not located. */
const mostLocated = 10_000;

/**
 * Parses a cluster file in a worker thread, because a thousand nodes would block the event loop for a third of a second.
 * Errors found later are rare, so `check` parses the text again to locate them.
 */
export async function readClusterAside(
  text: string,
  file: string,
  sources: readonly SourceFile[] = [],
  merge = false,
): Promise<ReadDescription> {
  const {
    groups,
    nodes,
    services = [],
    errors,
    ownErrors,
    warnings,
    suspects,
    ownerOnly,
  } = await readInThread({ text, file, sources, merge, found: [] });
  return {
    description: {
      groups,
      nodes,
      ...(services.length === 0 ? {} : { services }),
      ...(suspects.length > 0 && { suspects }),
      ...(ownerOnly.length > 0 && { ownerOnly }),
    },
    warnings,
    check: async (found) => {
      const placed =
        found.length === 0
          ? errors
          : (await readInThread({ text, file, sources, merge, found: found.slice(0, mostLocated) })).errors;
      throwIfInvalid(file, placed, ownErrors + found.length);
    },
  };
}

async function readInThread(request: Omit<ReadRequest, "port">): Promise<ReadMessage> {
  const { port1, port2: port } = new MessageChannel();
  try {
    await once(
      new Worker(workerEntryPoints.clusterFileReader, {
        workerData: { ...request, port },
        transferList: [port],
      }),
      "exit",
    );
    const message = receiveMessageOnPort(port1)?.message as ReadMessage | undefined;
    if (message === undefined)
      throw new Error("the worker thread that parses the cluster file exited without a result");
    return message;
  } finally {
    port1.close();
  }
}
