import type { IncomingMessage } from "node:http";

/** Returns the source address of a request without its IPv6 zone. Headers such as X-Forwarded-For are never used. */
export function clientAddress({ socket }: IncomingMessage): string {
  const address = socket.remoteAddress ?? "a closed connection";
  const zone = address.indexOf("%");
  return zone === -1 ? address : address.slice(0, zone);
}

/** Returns true if a request arrived over TLS. */
export function isEncrypted({ socket }: IncomingMessage): boolean {
  return "encrypted" in socket;
}
