import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { cp, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { AppError, errnoOf } from "../lib/errors.ts";
import { flush, readIfExists, replaceFile } from "../os/files.ts";
import { run } from "../os/processes.ts";
import { makeDirectory } from "./files.ts";
import type { SlurmLayout } from "./layout.ts";

const idFile = "provision-queue-id";

/**
 * Makes sure that the controller gets the cluster's current queue. With an empty queue it would end the running jobs, and with
 * an old one it would run finished jobs again. Two heads therefore mark the queue with an ID that both of them know. The calls
 * are asynchronous, because the queue can be on a file server that does not respond.
 * @throws AppError("environment") if this head does not have that queue
 */
export async function prepareQueue(layout: SlurmLayout, hasTwoHeads: boolean): Promise<void> {
  const { queue, localQueue, queueId } = layout;
  if (!hasTwoHeads) rmSync(queueId, { force: true });
  const expected = readIfExists(queueId);
  if (queue !== localQueue) await moveToExternal(layout, expected);
  if (!hasTwoHeads) return;
  const found = await idOf(queue);
  if (expected === undefined) return await markQueue(layout, found ?? randomUUID());
  if (found === expected) return;
  throw new AppError("environment", `Slurm's queue is on the other head, and not in ${queue}`, {
    hint: `provision head handover, and set slurmDirectory; to give up all jobs instead, delete ${queueId} and ${queue}`,
  });
}

/** Moves the queue from the state directory to `slurmDirectory`, unless one is there already. */
async function moveToExternal(
  { queue, localQueue }: SlurmLayout,
  expected: string | undefined,
): Promise<void> {
  if (!(await exists(dirname(queue)))) {
    throw new AppError("environment", `slurmDirectory ${dirname(queue)} does not exist`, {
      hint: `create or mount ${dirname(queue)}`,
    });
  }
  if ((await exists(queue)) || !(await exists(localQueue))) return;
  if (expected !== undefined && (await idOf(localQueue)) !== expected) return;
  const draft = `${queue}.new`;
  await rm(draft, { recursive: true, force: true });
  await cp(localQueue, draft, { recursive: true });
  await run(["sync", "-f", draft]);
  await rename(draft, queue);
  await flush(dirname(queue));
  await rm(localQueue, { recursive: true });
}

async function markQueue({ queue, queueId }: SlurmLayout, id: string): Promise<void> {
  makeDirectory(queue, 0o700);
  await writeFile(join(queue, idFile), id, { flush: true });
  replaceFile(queueId, id);
}

function idOf(queue: string): Promise<string | undefined> {
  return readFile(join(queue, idFile), "utf8").catch(unlessMissing);
}

async function exists(path: string): Promise<boolean> {
  return (await stat(path).catch(unlessMissing)) !== undefined;
}

function unlessMissing(error: unknown): undefined {
  if (errnoOf(error) === "ENOENT") return undefined;
  throw error;
}
