import { formatRoundedDuration } from "../../../common/time.ts";
import { namesText } from "../../state/model/names-text.ts";
import {
  type IdentityRefusal,
  type IdentityRules,
  type RefusedBoot,
  refusalText,
} from "../../state/model/node-identity.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";
import type { IdentityResponse } from "../../state/model/responses/identities.ts";

export type IdentityFacts = {
  identity: IdentityResponse;
  rules: IdentityRules;
  /** Newest first. */
  refused: readonly RefusedBoot[];
  /** The names of the other nodes with the same TPM key. */
  sharers: readonly string[];
  bootStartedAtMs: number;
  nowMs: number;
};

/** A refusal is shown for this long after the node itself has booted. */
const shownForMs = 24 * 3600_000;

/** Adds the machines that were refused as the node, and a TPM that the node could not use, to a diagnosis. */
export function withIdentityFindings(why: WhyResponse, facts: IdentityFacts): WhyResponse {
  const { identity, nowMs } = facts;
  const refused = facts.refused.filter(({ isOpen, atMs }) => isOpen || nowMs - atMs < shownForMs);
  const findings = refused.map(
    ({ atMs, address, refusal }) =>
      `the head refused the node's secrets ${formatRoundedDuration(Math.max(0, nowMs - atMs))} ago: the machine at ${address} ${refusalText(refusal)}`,
  );
  if (identity.tpmError !== undefined)
    findings.push(
      `it is identified only by its address, because it cannot use its TPM: ${identity.tpmError}`,
    );
  if (facts.sharers.length > 0)
    findings.push(
      `it has the same TPM key as ${namesText(facts.sharers, 20)}, so these machines can get each other's secrets; give each cloned machine a new TPM and enrol it, or correct the fingerprint`,
    );
  const [latest] = refused;
  const isOpen = latest?.isOpen === true && why.phase !== "up";
  const advice = isOpen ? adviceFor(latest.refusal, why.subject, facts) : [];
  if (isOpen && latest.atMs >= facts.bootStartedAtMs) {
    // The general diagnosis would blame the root file system or the network, so it is replaced.
    const summary = `${why.subject} gets no secrets: the machine that boots as it ${refusalText(latest.refusal)}`;
    return { ...why, summary, findings: [...findings, ...why.findings], tryNext: advice };
  }
  if (latest !== undefined && !isOpen)
    advice.push(
      `unless that was ${why.subject} itself, find out which machine used the address ${latest.address}`,
    );
  return { ...why, findings: [...why.findings, ...findings], tryNext: [...why.tryNext, ...advice] };
}

function adviceFor(refusal: IdentityRefusal, name: string, { rules }: IdentityFacts): string[] {
  const forgery = `otherwise, another machine uses the address of ${name}; find it and switch it off`;
  const isPinned = rules.settings.fingerprint !== undefined;
  // Each of these alone makes the node need a TPM.
  const release = [
    ...(isPinned ? [`provision set-node ${name} --unset tpm.fingerprint`] : []),
    ...(rules.settings.required === true ? [`provision set-node ${name} --setting tpm.required=false`] : []),
    ...(rules.enrolment === undefined ? [] : [`provision enrol-tpm ${name} --forget`]),
  ].join(" && ");
  switch (refusal.kind) {
    case "unapproved":
      return [`if this machine is ${name}: provision enrol-tpm ${name} --fingerprint ${refusal.fingerprint}`];
    case "other-tpm": {
      const command = isPinned
        ? `set-node ${name} --setting tpm.fingerprint=${refusal.fingerprint}`
        : `enrol-tpm ${name} --fingerprint ${refusal.fingerprint}`;
      return [`if its mainboard, CPU or TPM was replaced: provision ${command}`, forgery];
    }
    case "none":
      return [
        `enable the TPM in the firmware setup of ${name}`,
        `if it no longer has a TPM: ${release}`,
        forgery,
      ];
    case "unsupported":
      return [
        "build the node's image again; the image that provides its initrd needs the package tpm2-tools",
      ];
    case "unusable":
    case "invalid":
    case "pcr-used":
      return [`provision power cycle ${name}`, `if its TPM stays unusable: ${release}`];
    case "wrong-proof":
      return [`find out which machine or user sent the request; ${name} can still boot`];
  }
}
