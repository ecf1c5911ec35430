import { randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";

export const ntpPort = 123;

const packetBytes = 48;
/** No leap second warning, version 4, client mode (RFC 5905 section 7.3). */
const clientHeader = 0b00_100_011;
const unsynchronized = 3;

/** Returns true if the NTP server at `address` responds in time and claims a usable clock. */
export function servesTime(address: string, timeoutMs: number): Promise<boolean> {
  const request = Buffer.alloc(packetBytes);
  request[0] = clientHeader;
  // The server returns the transmit timestamp as the origin timestamp.
  const nonce = randomBytes(8);
  request.set(nonce, 40);
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = setTimeout(resolve, timeoutMs, false);
  const socket = createSocket("udp4", (response) => {
    if (nonce.equals(response.subarray(24, 32))) resolve(response.readUInt8(0) >> 6 !== unsynchronized);
  });
  socket.on("error", () => resolve(false)).on("connect", () => socket.send(request));
  socket.connect(ntpPort, address);
  return promise.finally(() => {
    clearTimeout(timer);
    socket.close();
  });
}
