import type { Mac } from "../lib/mac.ts";
import type { Said } from "./identify.ts";

/** One request that reached the head, whether or not it was answered. `why` reports the latest ones of a machine. */
export type Contact = {
  protocol: "DHCP" | "proxyDHCP" | "DHCPv6" | "ICMPv6" | "TFTP" | "HTTP";
  atMs: number;
  mac: Mac | undefined;
  /** The source address or, for DHCP, the address in the reply. */
  address: string | undefined;
  /** The message type or the path. */
  request: string;
  vendorClass?: string | undefined;
  /** `ignored`: the request was not meant for the head. `failed`: it was refused, dropped or not completed. */
  outcome: "answered" | "ignored" | "failed";
  /** The type of the reply, or the reason. For a dropped request, the name of its counter in `status`. */
  detail: string;
};

/** Records a contact. `identifiers` find the node of a machine whose MAC address is not registered. Never throws. */
export type NoteContact = (contact: Contact, identifiers?: Said) => void;

const notMeantForTheHead: ReadonlySet<string> = new Set([
  "other-server",
  "not-booting",
  "not-asked",
  "no-router",
]);

/** Classifies the reason for which a server did not reply. */
export function outcomeOfSilence(reason: string): Contact["outcome"] {
  return notMeantForTheHead.has(reason) ? "ignored" : "failed";
}
