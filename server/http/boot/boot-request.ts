import type { IncomingMessage } from "node:http";
import type { Asker, Dialect } from "../../boot/boot-script.ts";
import { readIdentity } from "../../boot/boot-urls.ts";
import { AppError, errnoOf, messageOf } from "../../lib/errors.ts";
import type { BootIdentity } from "../../model/boot-identity.ts";

/** Of IPv6 the head has a listener of its own: its connections' addresses are no IPv4 addresses in disguise. */
export function askerOf({ socket }: IncomingMessage, dialect: Dialect): Asker {
  return { dialect, via: "http", family: socket.localFamily === "IPv6" ? "ipv6" : "ipv4" };
}

/** `request.headers` is made only when asked for, and a script needs nothing else of it. */
export function hasBody({ rawHeaders }: IncomingMessage): boolean {
  return rawHeaders.some((name, at) => {
    if (at % 2 === 1 || (name.length !== 14 && name.length !== 17)) return false;
    const lower = name.toLowerCase();
    return lower === "transfer-encoding" || (lower === "content-length" && Number(rawHeaders[at + 1]) > 0);
  });
}

/** Who asks, by the path. @throws AppError "invalid" for what is no MAC address */
export function machineOf(segment: string): BootIdentity {
  const machine = readIdentity(segment);
  if (machine === undefined) throw new AppError("invalid", `${JSON.stringify(segment)} is not a MAC address`);
  return machine;
}

/** What is said of a file that could not be opened. */
export function faultOf(error: unknown): string {
  const errno = errnoOf(error);
  return errno === "ENOENT" ? "is missing" : `cannot be read (${errno ?? messageOf(error)})`;
}
