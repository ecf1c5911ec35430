import type { TpmClaim } from "../../state/model/node-identity.ts";
import { fingerprintPattern } from "../../state/model/settings/tpm-fingerprint.ts";

/** The claim of a machine that has opened the head's challenge. `proof` is the secret that was sealed in it. */
export type TpmProof = { kind: "tpm"; fingerprint: string; pcrState: string; proof: string };

export type Ticket = TpmProof | Exclude<TpmClaim, { kind: "tpm" }>;

const maxReasonLength = 200;

/**
 * Parses the line that the initrd sends with its request for the node's secrets: `proof FINGERPRINT PCR-STATE SECRET`, `none`, or
 * `failed REASON`. An initrd without tpm2-tools sends no such line.
 */
export function parseTicket(sent: unknown): Ticket {
  if (sent === undefined) return { kind: "unsupported" };
  const line = typeof sent === "string" ? sent : "";
  if (line === "none") return { kind: "none" };
  const [, fingerprint = "", pcrState = "", proof = ""] =
    /^proof (\S{68}) (reset|[\da-f]{64}) ([\da-f]{64})$/.exec(line) ?? [];
  if (fingerprintPattern.test(fingerprint)) return { kind: "tpm", fingerprint, pcrState, proof };
  const reason = line.startsWith("failed ")
    ? line.slice("failed ".length)
    : "the initrd's report is malformed";
  return { kind: "unusable", reason: reason.slice(0, maxReasonLength).replaceAll(/[^ -~]/g, "?") };
}
