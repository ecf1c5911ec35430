import type { Contact } from "../model/contact.ts";
import { machineInPath } from "./boot-urls.ts";

type EndedRequest = {
  path: string;
  peer: string;
  bytes: number;
  outcome: "done" | "aborted" | "failed" | "refused";
  message: string | undefined;
};

/** Describes a TFTP request that has ended, for `why`. */
export function tftpContact({ path, peer, bytes, outcome, message }: EndedRequest, atMs: number): Contact {
  // Firmware requests a file and aborts at once to learn its size.
  const isServed = outcome === "done" || (outcome === "aborted" && bytes === 0);
  const result = outcome === "refused" ? "" : `${bytes} bytes sent`;
  return {
    protocol: "TFTP",
    atMs,
    mac: isServed ? undefined : machineInPath(path)?.mac,
    address: peer,
    request: path === "" ? "request" : `request for ${path}`,
    outcome: isServed ? "answered" : "failed",
    detail: message === undefined ? result : [message, result].filter((text) => text !== "").join("; "),
  };
}
