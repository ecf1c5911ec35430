import { closeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { AppError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { ComponentStatus, StatusResponse } from "../model/responses/head.ts";
import { deviceTcpListener } from "../../base/net/device-socket.ts";
import { provisionCommand } from "../../paths.ts";
import { inNamespace } from "./namespace.ts";
import { isRunning, lastLines, type ProcessIdentity, startDetached } from "../../base/os/processes.ts";

/** Location of a head that a command starts in a network namespace. */
export type HeadPlace = {
  /** As messages call it: `the lab's head`. */
  name: string;
  namespace: string;
  /** A command that prepares the namespace and then runs its arguments. */
  prefix?: readonly string[];
  /** Its configuration. */
  config: string;
  /** What it writes is appended here. */
  log: string;
};

/** The first start from a checkout compiles mexec, which takes more than a minute on a busy machine. */
const startTimeoutMs = 180_000;

/**
 * Starts `provision serve` as a detached process. With `apiOnHost`, its REST API and dashboard listen on a free port of this
 * process's loopback interface, instead of the one in the namespace.
 */
export async function startHead(
  { namespace, prefix = [], config, log }: HeadPlace,
  { apiOnHost = false } = {},
): Promise<ProcessIdentity> {
  const argv = [...prefix, provisionCommand, "serve", "--config", config];
  const fd = apiOnHost ? loopbackListener() : undefined;
  if (fd === undefined) return startDetached(inNamespace(namespace, argv), log);
  try {
    return await startDetached(inNamespace(namespace, ["env", "PROVISION_API_FD=3", ...argv]), log, [fd]);
  } finally {
    closeSync(fd);
  }
}

/** Returns a listening socket on a free port, or undefined if the loopback interface is down. */
function loopbackListener(): number | undefined {
  try {
    return deviceTcpListener({ device: "lo", address: "127.0.0.1" as Ipv4, port: 0 }).fd;
  } catch {
    return undefined;
  }
}

/**
 * Waits until all components of the head are running.
 * @throws AppError with the last log lines if it exits or times out
 */
export async function waitForHead(
  place: Pick<HeadPlace, "name" | "log">,
  head: ProcessIdentity,
  status: () => Promise<StatusResponse>,
  signal: AbortSignal,
): Promise<void> {
  const deadline = performance.now() + startTimeoutMs;
  let last: unknown;
  let reason = "it does not answer";
  for (;;) {
    signal.throwIfAborted();
    if (!isRunning(head)) throw headFailure(place, `${place.name} exited during startup`);
    if (performance.now() > deadline) {
      throw headFailure(
        place,
        `${place.name} is not ready after ${startTimeoutMs / 1000} s: ${reason}`,
        last,
      );
    }
    try {
      const { parts } = await status();
      // A head can serve without Slurm's controller, and without an image that has chronyd.
      const isSettled = ({ name, state }: ComponentStatus): boolean =>
        state === "running" || name === "slurm" || (name === "ntp" && state === "failed");
      const unsettled = parts.filter((part) => !isSettled(part));
      if (unsettled.length === 0) return;
      reason = `waiting for ${unsettled.map(({ name, state }) => `${name} (${state})`).join(", ")}`;
    } catch (error) {
      last = error; // it does not listen yet
    }
    await sleep(200, undefined, { signal });
  }
}

/** Creates the error for a head that exited or is not ready, including its last log lines. */
export function headFailure(place: Pick<HeadPlace, "log">, message: string, cause?: unknown): AppError {
  const log = lastLines(place.log, 8);
  return new AppError("unavailable", message, {
    errors: log === "" ? [] : [{ path: [place.log], message: `last log lines:\n${log}` }],
    cause,
  });
}
