import assert from "node:assert/strict";
import { test } from "node:test";
import { DecodeError } from "../../../../server/base/lib/errors.ts";
import { decodeEvidence } from "../../../../server/nodes/tpm/evidence.ts";
import { recordedEvidence } from "../../../support/hardware/tpm-evidence.ts";

/** In a TPM2B_PUBLIC, the attributes start at byte 6 and the policy at byte 12. */
const [attributesAt, policyAt] = [6, 12];

function flipped(bytes: Buffer, at: number, mask = 1): Buffer {
  return bytes.map((byte, index) => (index === at ? byte ^ mask : byte)) as Buffer;
}

for (const algorithm of ["ecc", "rsa"] as const) {
  const evidence = recordedEvidence(algorithm);
  const gateAt = 2 + evidence.readUInt16BE(0);

  test(`${algorithm}: the evidence of a TPM that was just reset is accepted`, () => {
    const { endorsementKey, pcrState } = decodeEvidence(evidence);
    assert.match(endorsementKey.fingerprint, new RegExp(`^${algorithm}:[\\da-f]{64}$`));
    assert.equal(pcrState, "reset");
  });

  test(`${algorithm}: every other attribute and policy of either key is rejected`, () => {
    for (const keyAt of [0, gateAt]) {
      for (let bit = 0; bit < 32; bit += 1) {
        const changed = flipped(evidence, keyAt + attributesAt + (bit >> 3), 1 << (bit % 8));
        assert.throws(() => decodeEvidence(changed), /wrong attributes/);
        assert.throws(() => decodeEvidence(flipped(evidence, keyAt + policyAt + bit)), /wrong policy/);
      }
    }
  });

  test(`${algorithm}: a PCR value that the gate's policy does not enforce is rejected`, () => {
    assert.throws(
      () => decodeEvidence(flipped(evidence, evidence.length - 1)),
      /gate key has the wrong policy/,
    );
  });

  test(`${algorithm}: truncated, extended and oversized evidence is rejected`, () => {
    for (let length = 0; length < evidence.length; length += 1)
      assert.throws(() => decodeEvidence(evidence.subarray(0, length)), DecodeError);
    assert.throws(() => decodeEvidence(Buffer.concat([evidence, Buffer.of(0)])), DecodeError);
    assert.throws(
      () => decodeEvidence(Buffer.concat([evidence, Buffer.alloc(1024)])),
      /more than 1024 bytes/,
    );
  });

  test(`${algorithm}: a public key that is not valid is rejected`, () => {
    assert.throws(() => decodeEvidence(flipped(evidence, gateAt - 1)), /not a point|invalid modulus/);
  });
}
