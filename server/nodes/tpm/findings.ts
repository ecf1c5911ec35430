import { formatRoundedDuration } from "../../../common/time.ts";
import { namesText } from "../../state/model/names-text.ts";
import {
  type IdentityRefusal,
  type IdentityRules,
  refusalSummary,
  refusalText,
} from "../../state/model/node-identity.ts";
import type { Directory } from "../../state/model/directory.ts";
import { type Facts, type FeatureFindings, known, type LastBoot } from "../../state/model/findings.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Identities } from "./identities.ts";

type Deps = { identities: Identities; directory: Directory; tracker: Tracker };

/** A refusal is shown for this long after the node itself has booted. */
const shownForMs = 24 * 3600_000;

export const identityFindings: FeatureFindings<Deps> = {
  why: explain,
  refusal: (node, { identities, tracker }) => {
    const [latest] = identities.refusalsOf(node);
    const isCurrent = latest?.isOpen === true && latest.atMs >= (tracker.lastBootOf(node)?.startedAtMs ?? 0);
    return isCurrent ? refusalSummary(latest.refusal) : undefined;
  },
};

/** Reports the machines that were refused as the node, and a TPM that the node could not use. */
function explain({ node, phase, events, nowMs }: LastBoot, deps: Deps): Facts {
  const { identities, directory } = deps;
  const { tpmError } = identities.of(node);
  const refused = identities
    .refusalsOf(node)
    .filter(({ isOpen, atMs }) => isOpen || nowMs - atMs < shownForMs);
  const sharers = identities.sharersOf(node, directory.nodes());
  const findings = refused.map(
    ({ atMs, address, refusal }) =>
      `the head refused the node's secrets ${formatRoundedDuration(Math.max(0, nowMs - atMs))} ago: the machine at ${address} ${refusalText(refusal)}`,
  );
  if (tpmError !== undefined)
    findings.push(`it is identified only by its address, because it cannot use its TPM: ${tpmError}`);
  if (sharers.length > 0)
    findings.push(
      `it has the same TPM key as ${namesText(sharers, 20)}, so these machines can get each other's secrets; give each cloned machine a new TPM and enroll it, or correct the fingerprint`,
    );
  const [latest] = refused;
  const isOpen = latest?.isOpen === true && phase !== "up";
  const advice = isOpen ? adviceFor(latest.refusal, node.name, identities.rulesOf(node)) : [];
  if (isOpen && latest.atMs >= (events[0]?.atMs ?? 0)) {
    const text = `it gets no secrets, because the machine that boots as it ${refusalText(latest.refusal)}`;
    return { findings, cause: known("identity", text, ...advice) };
  }
  if (latest !== undefined && !isOpen)
    advice.push(
      `unless that was ${node.name} itself, find out which machine used the address ${latest.address}`,
    );
  return { findings, tryNext: advice };
}

function adviceFor(refusal: IdentityRefusal, name: string, rules: IdentityRules): string[] {
  const forgery = `otherwise, another machine uses the address of ${name}; find it and switch it off`;
  const isPinned = rules.settings.fingerprint !== undefined;
  // Each of these alone makes the node need a TPM.
  const release = [
    ...(isPinned ? [`provision set-node ${name} --unset tpm.fingerprint`] : []),
    ...(rules.settings.required === true ? [`provision set-node ${name} --setting tpm.required=false`] : []),
    ...(rules.enrolment === undefined ? [] : [`provision tpm enroll ${name} --forget`]),
  ].join(" && ");
  switch (refusal.kind) {
    case "unapproved":
      return [
        `if this machine is ${name}: provision tpm enroll ${name} --fingerprint ${refusal.fingerprint}`,
      ];
    case "other-tpm": {
      const command = isPinned
        ? `set-node ${name} --setting tpm.fingerprint=${refusal.fingerprint}`
        : `tpm enroll ${name} --fingerprint ${refusal.fingerprint}`;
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
