// Adds and removes addresses through rtnetlink(7). Running ip(8) instead would start a lifetime at an unknown time.
import { AppError } from "../lib/errors.ts";
import { errnoName, lastErrno, sharedLibc } from "./libc.ts";
import { AF_INET, AF_INET6, AF_NETLINK, NETLINK_ROUTE, SOCK_CLOEXEC, SOCK_RAW } from "./linux.ts";

/** `bytes` has 4 bytes for IPv4 and 16 for IPv6. */
export type InterfaceAddress = { bytes: Uint8Array; prefixBits: number };

const RTM_NEWADDR = 20;
const RTM_DELADDR = 21;
const NLM_F_REQUEST = 0x1;
const NLM_F_ACK = 0x4;
const NLM_F_REPLACE = 0x100;
const NLM_F_CREATE = 0x400;
const IFA_LOCAL = 2;
const IFA_CACHEINFO = 6;
const IFA_F_NODAD = 0x2;

/** The size of struct nlmsghdr. */
const headerBytes = 16;

/** Adds an address that the kernel removes after `seconds`, or sets the lifetime of an existing one. @throws AppError */
export function addAddress(device: string, address: InterfaceAddress, seconds: number): void {
  // The first two fields of struct ifa_cacheinfo are the preferred and the valid lifetime.
  const lifetimes = attribute(IFA_CACHEINFO, new Uint8Array(Uint32Array.of(seconds, seconds, 0, 0).buffer));
  const error = send(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, [...describe(device, address), lifetimes]);
  if (error !== undefined) throw new AppError("environment", `cannot add an address to ${device}: ${error}`);
}

/** Does nothing if the address or the device does not exist. @throws AppError */
export function removeAddress(device: string, address: InterfaceAddress): void {
  const error = send(RTM_DELADDR, 0, describe(device, address));
  if (error === undefined || ["EADDRNOTAVAIL", "ENODEV", "ENXIO"].includes(error)) return;
  throw new AppError("environment", `cannot remove an address from ${device}: ${error}`);
}

/** Returns a struct ifaddrmsg and the attribute with the address. */
function describe(device: string, { bytes, prefixBits }: InterfaceAddress): Buffer[] {
  const message = Buffer.alloc(8);
  // Duplicate address detection would delay the use of an IPv6 address by a second.
  message.set(bytes.length === 4 ? [AF_INET, prefixBits] : [AF_INET6, prefixBits, IFA_F_NODAD]);
  message.writeUInt32LE(sharedLibc().if_nametoindex(Buffer.from(`${device}\0`)), 4);
  return [message, attribute(IFA_LOCAL, bytes)];
}

function attribute(type: number, value: Uint8Array): Buffer {
  return Buffer.concat([new Uint8Array(Uint16Array.of(4 + value.length, type).buffer), value]);
}

/** Returns the name of the error, if there is one. The kernel handles the request within the call that sends it. */
function send(type: number, flags: number, parts: readonly Buffer[]): string | undefined {
  const libc = sharedLibc();
  const request = Buffer.concat([Buffer.alloc(headerBytes), ...parts]);
  request.writeUInt32LE(request.length, 0);
  request.writeUInt16LE(type, 4);
  request.writeUInt16LE(NLM_F_REQUEST | NLM_F_ACK | flags, 6);
  const kernel = Buffer.alloc(12);
  kernel.writeUInt16LE(AF_NETLINK, 0);
  const fd = libc.socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
  if (fd < 0) return errnoName(lastErrno(libc));
  const reply = Buffer.alloc(headerBytes + 4);
  const hasReply =
    libc.sendto(fd, request, BigInt(request.length), 0, kernel, kernel.length) >= 0n &&
    libc.recv(fd, reply, BigInt(reply.length), 0) >= 0n;
  const errno = hasReply ? -reply.readInt32LE(headerBytes) : lastErrno(libc);
  libc.close(fd);
  return errno === 0 ? undefined : errnoName(errno);
}
