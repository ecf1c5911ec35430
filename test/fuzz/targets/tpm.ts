import assert from "node:assert/strict";
import { unlessMalformed } from "../../../server/base/lib/errors.ts";
import { fingerprintPattern } from "../../../server/state/model/settings/tpm-fingerprint.ts";
import { decodeEvidence } from "../../../server/nodes/tpm/evidence.ts";
import { makeCredential } from "../../../server/nodes/tpm/make-credential.ts";
import { parseTicket } from "../../../server/nodes/tpm/ticket.ts";
import { recordedEvidence } from "../../support/hardware/tpm-evidence.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const digits = "5a".repeat(32);
const tickets = ["none", "failed it is locked", `proof ecc:${digits} reset ${digits}`];

/** What a booting machine sends about its TPM. The head must be able to seal a challenge to all evidence that it accepts. */
export const tpmEvidence: FuzzTarget = {
  name: "tpm-evidence",
  seeds: [recordedEvidence("ecc"), recordedEvidence("rsa"), ...tickets.map((text) => Buffer.from(text))].map(
    (bytes) => new Uint8Array(bytes),
  ),
  words: ["0000", "0001", "0004", "0008", "000b", "000c", "0010", "0020", "0023", "0100", "ffff"].map(
    (hex) => new Uint8Array(Buffer.from(hex, "hex")),
  ),
  longest: 1200,
  rooms: ["/server/nodes/tpm/"],
  run: (bytes) => {
    const ticket = parseTicket(Buffer.from(bytes).toString());
    if (ticket.kind === "unusable") assert.match(ticket.reason, /^[ -~]{0,200}$/);
    if (ticket.kind === "tpm") assert.equal(Buffer.from(ticket.proof, "hex").length, 32);
    const evidence = unlessMalformed(() => decodeEvidence(bytes));
    if (evidence === undefined) return;
    assert.match(evidence.endorsementKey.fingerprint, fingerprintPattern);
    assert.ok(makeCredential(evidence, Buffer.alloc(32)).length <= 336);
  },
};
