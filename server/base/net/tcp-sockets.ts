import { BlockList, isIPv6, type Socket } from "node:net";
import { readOrEmpty } from "../os/files.ts";

type TcpSocket = { address: string; uid: number; isListening: boolean; remotePort: number };

/** Returns the TCP sockets on a local port of this network namespace (proc_net(5)). */
function socketsAt(port: number): TcpSocket[] {
  const rows = ["tcp", "tcp6"].flatMap((table) => readOrEmpty(`/proc/net/${table}`).split("\n"));
  return rows.flatMap((row) => {
    const [, address = "", localPort = "", , remotePort = "", state, , , , , , uid] = row
      .trim()
      .split(/[ :]+/);
    if (Number.parseInt(localPort, 16) !== port) return [];
    // The kernel prints an address as 32-bit words in the byte order of the machine.
    const bytes = Buffer.from(address, "hex").swap32();
    return {
      address:
        bytes.length === 4 ? bytes.join(".") : bytes.toString("hex").replaceAll(/(?<=^(?:.{4})+)\B/g, ":"),
      uid: Number(uid),
      isListening: state === "0A",
      remotePort: Number.parseInt(remotePort, 16),
    };
  });
}

/** Returns a test for the addresses of the sockets that can receive a connection to `address`. */
function receiversOf(address: string): (socket: TcpSocket) => boolean {
  const familyOf = (text: string): "ipv4" | "ipv6" => (isIPv6(text) ? "ipv6" : "ipv4");
  // The list treats an IPv4 address and its mapped IPv6 form as equal.
  const list = new BlockList();
  for (const each of [address, "::", ...(isIPv6(address) ? [] : ["0.0.0.0"])])
    list.addAddress(each, familyOf(each));
  return (socket) => list.check(socket.address, familyOf(socket.address));
}

export function hasTcpListener(address: string, port: number): boolean {
  return socketsAt(port)
    .filter(receiversOf(address))
    .some(({ isListening }) => isListening);
}

/**
 * Returns the users who can own the other end of a connection to this machine, or none if it has no listener. A connection
 * belongs to root until the server accepts it, so the owners of the listeners count too.
 */
export function serverUids({ remoteAddress = "::", remotePort = 0, localPort }: Socket): number[] {
  const sockets = socketsAt(remotePort).filter(receiversOf(remoteAddress));
  const listeners = sockets.filter(({ isListening }) => isListening);
  const peers = sockets.filter((each) => each.remotePort === localPort);
  return listeners.length === 0 ? [] : [...listeners, ...peers].map(({ uid }) => uid);
}
