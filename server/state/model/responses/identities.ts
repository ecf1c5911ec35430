import { z } from "zod";
import { number, optionalNumber, optionalText, text } from "./fields.ts";

export const identitySchema = z.strictObject({
  method: z
    .enum(["tpm", "address", "none"])
    .describe(
      "What a machine needs to get the node's secrets. `none`: a TPM is required, and none is enrolled.",
    ),
  fingerprint: optionalText.describe("The fingerprint of the node's TPM."),
  enrolledAtMs: optionalNumber.describe("When that TPM was enrolled."),
  unapproved: optionalText.describe("The fingerprint of a TPM that waits for approval."),
  tpmError: optionalText.describe(
    "Why the node's last boot could not use its TPM and relied on the address.",
  ),
});
export type IdentityResponse = z.output<typeof identitySchema>;

const nodes = z.strictObject({ count: number, names: text.describe("The first 500 nodes, as a range.") });

export const identitySummarySchema = z.strictObject({
  tpm: nodes.describe("The nodes that are identified by their TPM."),
  address: nodes.describe("The nodes that are identified only by their address."),
  none: nodes.describe("The nodes that require a TPM and have none enrolled."),
  unapproved: nodes.describe("The nodes whose TPM waits for approval."),
  failed: nodes.describe("The nodes that booted by their address because their TPM failed."),
  refused: nodes.describe(
    "The nodes whose last attempt to boot was refused for another reason than approval.",
  ),
  shared: nodes
    .exactOptional()
    .describe("The nodes that have the same TPM key as another node. Absent if there are none."),
});
export type IdentitySummary = z.output<typeof identitySummarySchema>;
