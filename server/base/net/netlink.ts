// Sends requests of rtnetlink(7) that change the kernel's addresses or routing rules.
import { errnoName, lastErrno, sharedLibc } from "./libc.ts";
import { AF_NETLINK, NETLINK_ROUTE, SOCK_CLOEXEC, SOCK_RAW } from "./linux.ts";

const NLM_F_REQUEST = 0x1;
const NLM_F_ACK = 0x4;
export const NLM_F_REPLACE = 0x100;
export const NLM_F_EXCL = 0x200;
export const NLM_F_CREATE = 0x400;

/** The size of struct nlmsghdr. */
const headerBytes = 16;

export function attribute(type: number, value: Uint8Array): Buffer {
  const header = new Uint8Array(Uint16Array.of(4 + value.length, type).buffer);
  return Buffer.concat([header, value, Buffer.alloc(-value.length & 3)]);
}

/** Returns the name of the error, if there is one. The kernel handles the request within the call that sends it. */
export function sendRequest(type: number, flags: number, parts: readonly Buffer[]): string | undefined {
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
