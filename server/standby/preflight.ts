// Checks of this machine that run before it becomes a member.
import { once } from "node:events";
import { createServer } from "node:net";
import { hostname } from "node:os";
import { formatBytes } from "../../common/sizes.ts";
import { AppError, messageOf } from "../base/lib/errors.ts";
import { toLabel } from "../state/model/host-name.ts";
import { freeBytes } from "../base/os/files.ts";
import { run } from "../base/os/processes.ts";
import { memberPorts } from "./membership.ts";

/** Returns the default name of this machine among the members. */
export function machineName(): string {
  return toLabel(hostname().split(".")[0] ?? "") ?? "head";
}

/** Returns the disk space that a directory uses, or 0 if it is missing or cannot be measured. */
export async function usedBytes(directory: string): Promise<number> {
  const output = await run([
    "du",
    "--summarize",
    "--one-file-system",
    "--block-size=1",
    `${directory}/`,
  ]).catch(() => "0");
  return Number.parseInt(output, 10);
}

export function checkSpace(directory: string, neededBytes: number, purpose: string): void {
  const free = freeBytes(directory) ?? Infinity;
  if (free >= neededBytes) return;
  const message = `${directory} has ${formatBytes(free)} free, but needs ${formatBytes(neededBytes)} for ${purpose}`;
  throw new AppError("environment", message, { hint: "free up space there" });
}

export async function checkPorts(): Promise<void> {
  for (const port of Object.values(memberPorts)) {
    const server = createServer();
    await once(server.listen(port, "0.0.0.0"), "listening").catch((cause: unknown) => {
      throw new AppError("environment", `cannot use TCP port ${port}: ${messageOf(cause)}`, {
        hint: "stop the program that uses it, which may be provision serve",
        cause,
      });
    });
    await once(server.close(), "close");
  }
}
