import type { Socket } from "node:net";
import { execa } from "../os/execa.ts";
import { sharedLibc } from "./libc.ts";

const solSocket = 1;
const soPeercred = 17;

/** Returns the user ID of the process at the other end of a Unix socket, as the kernel recorded it (unix(7)). */
export function peerUid(socket: Socket): number | undefined {
  // Node has no public way to get the descriptor of a socket.
  const { _handle: handle } = socket as Socket & { _handle?: { fd: number } | null };
  // struct ucred: pid, uid, gid.
  const credentials = Buffer.alloc(12);
  const length = Buffer.from(Uint32Array.of(credentials.length).buffer);
  if (sharedLibc().getsockopt(handle?.fd ?? -1, solSocket, soPeercred, credentials, length) !== 0)
    return undefined;
  const uid = credentials.readUInt32LE(4);
  return uid === 0xff_ff_ff_ff ? undefined : uid;
}

/** Returns the name of a user, or `uid 1234` if there is none. A child process does the lookup, because LDAP can be slow. */
export async function userName(uid: number): Promise<string> {
  const { stdout, failed } = await execa("getent", ["passwd", String(uid)], {
    reject: false,
    stdin: "ignore",
    timeout: 5000,
  });
  return (failed ? undefined : stdout.split(":")[0]) ?? `uid ${uid}`;
}
