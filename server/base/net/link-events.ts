import { AppError } from "../lib/errors.ts";
import { watchDescriptor } from "./descriptor-watch.ts";
import { errnoName, lastErrno, sharedLibc } from "./libc.ts";
import { AF_NETLINK, NETLINK_ROUTE, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW } from "./linux.ts";

// netlink(7) and rtnetlink(7).
const RTMGRP_LINK = 0x1;
const RTMGRP_IPV4_IFADDR = 0x10;
const RTMGRP_IPV6_IFADDR = 0x100;
const RTM_DELLINK = 17;
const RTM_NEWADDR = 20;
const AF_UNSPEC = 0;

/** Offsets in struct nlmsghdr and the struct ifinfomsg or ifaddrmsg that follows it. The latter is followed by the address. */
const at = { type: 4, family: 16, index: 20, attribute: 24, end: 44 } as const;

/**
 * Calls `onChange` whenever an interface or an address of this machine changes. `removed` holds the indexes of the
 * interfaces that were deleted, because a new interface can have the same index. Returns the function that unsubscribes.
 */
export function watchLinks(onChange: (removed: readonly number[]) => void): () => void {
  const libc = sharedLibc();
  const fd = libc.socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);
  const address = Buffer.alloc(12);
  address.writeUInt16LE(AF_NETLINK, 0);
  address.writeUInt32LE(RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR, 8);
  if (fd < 0 || libc.bind(fd, address, address.length) < 0) {
    const name = errnoName(lastErrno(libc));
    if (fd >= 0) libc.close(fd);
    throw new AppError("environment", `cannot monitor the network interfaces: netlink: ${name}`);
  }
  // Each notification is one datagram. The kernel discards the part that does not fit.
  const message = Buffer.alloc(at.end);
  // The active head of a pair renews its address several times a second, and the kernel reports each renewal.
  const added = new Set<string>();
  const isRenewal = (): boolean => {
    if (message.readUInt16LE(at.type) !== RTM_NEWADDR) {
      added.clear();
      return false;
    }
    const described = message.toString("hex", at.family, at.attribute + message.readUInt16LE(at.attribute));
    return added.size === added.add(described).size;
  };
  const watch = watchDescriptor(fd, () => {
    const removed: number[] = [];
    const renewals: boolean[] = [];
    while (libc.recv(fd, message, BigInt(message.length), 0) > 0n) {
      renewals.push(isRenewal());
      // With another family, the message only reports that a port has left its bridge.
      if (message.readUInt16LE(at.type) === RTM_DELLINK && message[at.family] === AF_UNSPEC)
        removed.push(message.readInt32LE(at.index));
    }
    // No message is read if the kernel has dropped some.
    if (renewals.length === 0) added.clear();
    if (renewals.length === 0 || renewals.includes(false)) onChange(removed);
  });
  return () => {
    watch.close();
    libc.close(fd);
  };
}
