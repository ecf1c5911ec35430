import type { IdentityResponse } from "./responses/identities.ts";
import type { EffectiveSettings } from "./settings/settings.ts";

/** The TPM that a node is bound to. */
export type Enrolment = {
  fingerprint: string;
  enrolledAtMs: number;
  /** The node's last boot by kexec, and the state of the PCR in which it opened its secrets. */
  kexec?: { bootId: string; pcrState: string };
};

/** What determines which machine may boot as a node. */
export type IdentityRules = {
  settings: NonNullable<EffectiveSettings["tpm"]>;
  enrolment: Enrolment | undefined;
};

/** What a booting machine has shown of its TPM. */
export type TpmClaim =
  | { kind: "tpm"; fingerprint: string }
  | { kind: "none" }
  | { kind: "unusable"; reason: string }
  /** The initrd was built without tpm2-tools. */
  | { kind: "unsupported" };

/** Why the head has not accepted a machine as the node. */
export type IdentityRefusal =
  | { kind: "other-tpm" | "unapproved"; fingerprint: string }
  | Exclude<TpmClaim, { kind: "tpm" }>
  | { kind: "invalid"; reason: string }
  | { kind: "pcr-used" | "wrong-proof" };

/** A refused attempt to get a node's secrets. It `isOpen` until a machine is accepted as the node. */
export type RefusedBoot = { atMs: number; address: string; refusal: IdentityRefusal; isOpen: boolean };

/** Describes a refusal as the end of a sentence about the machine. */
export function refusalText(refusal: IdentityRefusal): string {
  switch (refusal.kind) {
    case "other-tpm":
      return `has another TPM than the node (${refusal.fingerprint})`;
    case "unapproved":
      return `has a TPM that is not approved yet (${refusal.fingerprint})`;
    case "none":
      return "has no TPM 2.0, but the node needs its TPM to boot";
    case "unusable":
      return `cannot use its TPM: ${refusal.reason}`;
    case "unsupported":
      return "boots an image version without TPM support, but the node needs its TPM to boot";
    case "invalid":
      return `sent invalid TPM data: ${refusal.reason}`;
    case "pcr-used":
      return "has already used its TPM since the last reset: PCR 15 has been extended";
    case "wrong-proof":
      return "did not prove that it has the node's TPM";
  }
}

/** Describes a refusal without the fingerprint, so that equal refusals of several nodes can be grouped. */
export function refusalSummary(refusal: IdentityRefusal): string {
  return `the machine ${refusalText(refusal).replace(/ \((?:ecc|rsa):\w+\)$/, "")}`;
}

/** Summarizes how a node is identified, for tables. */
export function identityText({ method, unapproved, tpmError }: IdentityResponse): string {
  if (method === "tpm") return "TPM";
  if (unapproved !== undefined) return "needs approval";
  if (method === "none") return "TPM required";
  return tpmError === undefined ? "address" : "address, TPM failed";
}
