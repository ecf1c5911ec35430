import { AppError } from "../lib/errors.ts";
import { errnoName, lastErrno, sharedLibc } from "./libc.ts";
import { AF_PACKET, SOCK_CLOEXEC, SOCK_DGRAM } from "./linux.ts";

/** A network device as the kernel numbers it, and its own Ethernet address. */
export type EthernetLink = { index: number; mac: Buffer };

/**
 * Reads the address through a packet socket, because Node.js omits interfaces without a carrier.
 * @throws AppError("environment") without CAP_NET_RAW, or if the device does not exist or is not Ethernet
 */
export function ethernetLink(device: string): EthernetLink {
  const libc = sharedLibc();
  const index = libc.if_nametoindex(Buffer.from(`${device}\0`));
  if (index === 0) throw new AppError("environment", `network interface ${device} does not exist`);
  const fd = libc.socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) {
    const message = `cannot open a packet socket on ${device}: ${errnoName(lastErrno(libc))}`;
    throw new AppError("environment", message, { hint: "run as root, or grant CAP_NET_RAW" });
  }
  const address = linkAddress(index, 0, Buffer.alloc(0));
  if (libc.bind(fd, address, address.length) === 0)
    libc.getsockname(fd, address, Buffer.of(address.length, 0, 0, 0));
  libc.close(fd);
  if (address[linkAddressMacAt - 1] !== 6)
    throw new AppError("environment", `${device} is not an Ethernet interface`);
  return { index, mac: address.subarray(linkAddressMacAt, linkAddressMacAt + 6) };
}

/** struct sockaddr_ll (packet(7)); `protocol` as linux/if_ether.h numbers it. */
export const linkAddressBytes = 20;
/** Where the hardware address is in it. */
export const linkAddressMacAt = 12;

export function linkAddress(index: number, protocol: number, mac: Uint8Array): Buffer {
  const address = Buffer.alloc(linkAddressBytes);
  address.writeUInt16LE(AF_PACKET, 0);
  address.writeUInt16BE(protocol, 2);
  address.writeInt32LE(index, 4);
  address[11] = mac.length;
  address.set(mac, linkAddressMacAt);
  return address;
}
