import { setTimeout as sleep } from "node:timers/promises";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { deviceUdpSocket } from "../../base/net/device-socket.ts";

/** A DHCPDISCOVER packet, and a function that returns the server address of a matching offer or undefined for other packets. */
export type DhcpQuestion = {
  discover: Uint8Array;
  serverOf: (bytes: Uint8Array) => Ipv4 | undefined;
};

/** The DHCP servers that responded, or the error that prevented the probe. */
export type DhcpSearch = { servers: readonly Ipv4[] } | { problem: AppError };

export type QuestionPlace = {
  device: string;
  clientPort: number;
  /** Where all DHCP servers listen: the broadcast address, port 67 (RFC 2131 section 4.1). */
  server: { address: Ipv4; port: number };
};

/**
 * Sends a DHCPDISCOVER and returns the servers that make an offer. No offer is accepted.
 * @throws AppError if the probe cannot be sent.
 */
export async function otherDhcpServers(
  { device, clientPort, server }: QuestionPlace,
  { discover, serverOf }: DhcpQuestion,
  { waitMs, attempts }: { waitMs: number; attempts: number },
): Promise<readonly Ipv4[]> {
  // Debian's DHCP client keeps this port open on all interfaces, and lets others have it too.
  const place = { device, address: "0.0.0.0" as Ipv4, port: clientPort, isShared: true };
  const socket = await deviceUdpSocket(place);
  const found = new Set<Ipv4>();
  socket.on("message", (bytes) => {
    const address = serverOf(bytes);
    if (address !== undefined) found.add(address);
  });
  const ask = (): Promise<void> =>
    new Promise((resolve, reject) => {
      socket.send(discover, server.port, server.address, (error) => {
        if (error === null) resolve();
        else
          reject(new AppError("environment", `cannot send a DHCP probe on ${device}: ${messageOf(error)}`));
      });
    });
  try {
    for (let attempt = 0; attempt < attempts && found.size === 0; attempt += 1) {
      await ask();
      await sleep(waitMs);
    }
  } finally {
    socket.close();
  }
  return [...found];
}
