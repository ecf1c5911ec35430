// The subcommands of `provision head` share these functions.
import { setTimeout as sleep } from "node:timers/promises";
import { InvalidArgumentError } from "commander";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { type Ipv4, parseIpv4 } from "../../../base/lib/ipv4.ts";
import type { HeadsResponse } from "../../../state/model/responses/heads.ts";
import type { Run } from "../../run.ts";

/** A head that starts with a large inventory on a busy machine needs a good part of this. */
const waitMs = 120_000;

export function addressFlag(value: string): Ipv4 {
  const address = parseIpv4(value);
  if (address !== undefined) return address;
  throw new InvalidArgumentError("Expected an IPv4 address without a prefix length, such as 10.0.0.2.");
}

/** Polls until the members are in a state. An error counts as not yet, because the head's socket closes while its role changes. */
export async function waitForMembers(
  run: Run,
  what: string,
  isDone: (heads: HeadsResponse) => boolean,
  read = (): Promise<HeadsResponse> => readRunning(run),
): Promise<HeadsResponse> {
  const deadlineMs = performance.now() + waitMs;
  let reason = "";
  while (performance.now() < deadlineMs) {
    try {
      const heads = await read();
      if (isDone(heads)) return heads;
      reason = heads.problems[0]?.message ?? "no member reports a problem";
    } catch (error) {
      reason = messageOf(error);
    }
    await sleep(200, undefined, { signal: run.context.interrupt() });
  }
  throw new AppError("unavailable", `timed out waiting for ${what}: ${reason}`, {
    hint: "provision head status, and journalctl -u provision on each member",
  });
}

/** Never opens the database, which a head that is restarting needs. */
async function readRunning(run: Run): Promise<HeadsResponse> {
  const head = await run.runningHead();
  if (head === undefined) throw new Error("the head is not running");
  return head.call("GET /api/v1/heads");
}

/** Asks the heads over the members' channel, as a machine without a local socket must. */
export async function readFromHeads(stateDirectory: string): Promise<HeadsResponse> {
  const { askHeads } = await import("../../../standby/witness.ts");
  return askHeads(stateDirectory);
}

/** Installs etcd if the distribution has it. Otherwise, the next step names the missing program. */
export async function installEtcd(run: Run): Promise<void> {
  const { findProgram } = await import("../../../base/os/processes.ts");
  const { readDistribution } = await import("../../../base/os/distribution.ts");
  const { installableName, installPackages } = await import("../../../state/host/install-packages.ts");
  const isMissing = findProgram("etcd", run.context.env["PATH"] ?? "") === undefined;
  const name = installableName("etcd-server", readDistribution());
  if (isMissing && name !== undefined) await installPackages([name]);
}

export const localExportsOption = [
  "--allow-local-exports",
  "accept that the other head leaves out the writable exports whose files only this head has",
] as const;
