// Checks of this machine that run before it becomes a member, or takes the moving address by force.
import { once } from "node:events";
import { createServer } from "node:net";
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { formatBytes } from "../../common/sizes.ts";
import { AppError, messageOf } from "../lib/errors.ts";
import { type Ipv4, ipv4ToNumber } from "../lib/ipv4.ts";
import { toLabel } from "../model/host-name.ts";
import { openAddressProbe } from "../net/address-probe.ts";
import { freeBytes } from "../os/files.ts";
import { run } from "../os/processes.ts";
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

/** Returns the MAC of another machine that has an address, or undefined if none responds to ARP. */
export async function holderOf(address: Ipv4, device: string): Promise<string | undefined> {
  const probe = openAddressProbe(device);
  const wanted = ipv4ToNumber(address);
  try {
    for (let attempt = 0; attempt < 3; attempt += 1) {
      probe.ask(wanted, "arp");
      await sleep(150);
      const reply = probe.answers().find((each) => each.address === wanted && each.mac !== undefined);
      if (reply !== undefined) return reply.mac;
    }
    return undefined;
  } finally {
    probe.close();
  }
}
