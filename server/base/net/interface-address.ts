// Adds and removes addresses through rtnetlink(7). Running ip(8) instead would start a lifetime at an unknown time.
import { AppError } from "../lib/errors.ts";
import { sharedLibc } from "./libc.ts";
import { AF_INET, AF_INET6 } from "./linux.ts";
import { attribute, NLM_F_CREATE, NLM_F_REPLACE, sendRequest } from "./netlink.ts";

/** `bytes` has 4 bytes for IPv4 and 16 for IPv6. */
export type InterfaceAddress = { bytes: Uint8Array; prefixBits: number };

const RTM_NEWADDR = 20;
const RTM_DELADDR = 21;
const IFA_LOCAL = 2;
const IFA_CACHEINFO = 6;
const IFA_F_NODAD = 0x2;

/** Adds an address that the kernel removes after `seconds`, or sets the lifetime of an existing one. @throws AppError */
export function addAddress(device: string, address: InterfaceAddress, seconds: number): void {
  // The first two fields of struct ifa_cacheinfo are the preferred and the valid lifetime.
  const lifetimes = attribute(IFA_CACHEINFO, new Uint8Array(Uint32Array.of(seconds, seconds, 0, 0).buffer));
  const error = sendRequest(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, [
    ...describe(device, address),
    lifetimes,
  ]);
  if (error !== undefined) throw new AppError("environment", `cannot add an address to ${device}: ${error}`);
}

/** Does nothing if the address or the device does not exist. @throws AppError */
export function removeAddress(device: string, address: InterfaceAddress): void {
  const error = sendRequest(RTM_DELADDR, 0, describe(device, address));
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
