import { randomInt } from "node:crypto";
import { networkInterfaces } from "node:os";
import { type DhcpSearch, otherDhcpServers } from "../../../admin/doctor/other-servers.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { Ipv4 } from "../../../base/lib/ipv4.ts";
import type { Mac } from "../../../base/lib/mac.ts";
import { dhcpQuestion } from "./dhcp-question.ts";

const broadcast = "255.255.255.255" as Ipv4;

/** DHCP servers that offer an address on an interface's network, within 3 s. */
export async function dhcpServersOn(device: string): Promise<DhcpSearch> {
  // Node's list has only interfaces that are up and have a carrier.
  const [port] = networkInterfaces()[device] ?? [];
  if (port === undefined) {
    return { problem: new AppError("environment", `${device} is down, has no link, or has no IP address`) };
  }
  const place = { device, clientPort: 68, server: { address: broadcast, port: 67 } };
  try {
    const question = dhcpQuestion(port.mac as Mac, randomInt(2 ** 32));
    return { servers: await otherDhcpServers(place, question, { waitMs: 1500, attempts: 2 }) };
  } catch (problem) {
    if (problem instanceof AppError) return { problem };
    throw problem;
  }
}
