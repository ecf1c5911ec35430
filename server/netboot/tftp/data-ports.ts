import { LRUCache } from "lru-cache";
import type { Ip } from "../../base/lib/ipv6.ts";
import type { AddressNumbers } from "../../base/net/address-numbers.ts";
import type { DatagramHandlers, DatagramPort, OpenDatagramPort } from "../../base/net/datagram-port.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import type { Wire } from "./transfer-session.ts";

/**
 * The number of UDP ports that all transfers share. With only a few ports, each read from a socket returns many
 * datagrams at once, which is more efficient.
 */
const sharedPorts = 2;

/** The maximum number of clients whose last data port is remembered. */
const rememberedClients = 8192;

/** A data port, with its index in the list of data ports. */
export type DataPort = { index: number; port: DatagramPort };

/**
 * The UDP ports from which data blocks are sent. In single-port mode, only the request port is used. Otherwise, all
 * transfers share a few data ports, and consecutive transfers of a client use different ports, so that a late packet
 * from one transfer is not mistaken for part of the next (RFC 1350 section 4). This matters because boot ROMs use the
 * same source port for all transfers.
 */
export class DataPorts {
  readonly #ports: DatagramPort[] = [];
  readonly #lastOf = new LRUCache<number, number>({ max: rememberedClients });
  #next = 0;

  /** Opens the shared data ports. `handlersOf` creates the handlers for each port. */
  async open(
    open: OpenDatagramPort,
    place: { device: string; address: Ip; numbers: AddressNumbers },
    handlersOf: (index: number) => DatagramHandlers,
  ): Promise<void> {
    for (let index = 0; index < sharedPorts; index += 1) {
      const { device, address, ...options } = place;
      this.#ports.push(await open({ device, address, port: 0 }, handlersOf(index), options));
    }
  }

  /** Uses an existing UDP port for all transfers (single-port mode). The caller still owns the port. */
  useOnly(port: DatagramPort): void {
    this.#ports.push(port);
  }

  /** Chooses the data port for a client's next transfer. */
  take(address: number): DataPort {
    const last = this.#lastOf.get(address);
    let index = this.#next % this.#ports.length;
    if (index === last) index = (index + 1) % this.#ports.length;
    this.#next = index + 1;
    this.#lastOf.set(address, index);
    const port = this.#ports[index];
    if (port === undefined) throw new Error("no port is open");
    return { index, port };
  }

  close(): void {
    for (const port of this.#ports) port.close();
    this.#ports.length = 0;
  }
}

/** Returns the functions that send to one client through a data port. */
export function wireTo({ port }: DataPort, address: number, clientPort: number): Wire {
  return {
    send: (datagram) => port.send(datagram, address, clientPort),
    sendBlock: (head, body, from, length) => port.sendPinned(head, body, from, length, address, clientPort),
  };
}

/** Size of the UDP header plus the four bytes of the TFTP header. */
const headerBytes = 8 + 4;

/** Returns the largest block that fits in one frame: 1468 bytes on standard Ethernet, or 1448 with IPv6. */
export function frameBlockBytes(device: string, address: Ip): number {
  const ipBytes = address.includes(":") ? 40 : 20;
  return Math.min(65464, mtuOf(device) - ipBytes - headerBytes);
}

function mtuOf(device: string): number {
  // Assume 1500 if the file is missing, which happens if /sys belongs to another network namespace.
  return Number(readOrEmpty(`/sys/class/net/${device}/mtu`) || 1500);
}
