import type { Enrolment, IdentityRefusal, IdentityRules, TpmClaim } from "../../state/model/node-identity.ts";

/** Returns the fingerprint of the only TPM that the node accepts. The setting takes precedence over the enrolment. */
export function expectedTpm({ settings, enrolment }: IdentityRules): string | undefined {
  return settings.fingerprint ?? enrolment?.fingerprint;
}

/** Returns true if the node's address is not enough. */
export function needsTpm(rules: IdentityRules): boolean {
  return expectedTpm(rules) !== undefined || rules.settings.required === true;
}

/** Returns why a machine with this claim may not boot as the node, or undefined if it may. */
export function refusalOf(rules: IdentityRules, claim: TpmClaim): IdentityRefusal | undefined {
  if (claim.kind !== "tpm") return needsTpm(rules) ? claim : undefined;
  const { fingerprint } = claim;
  const expected = expectedTpm(rules);
  if (expected !== undefined)
    return expected === fingerprint ? undefined : { kind: "other-tpm", fingerprint };
  const { enrol = "first-boot" } = rules.settings;
  return enrol === "first-boot" ? undefined : { kind: "unapproved", fingerprint };
}

/**
 * Returns true if a boot may open its secrets in this state of PCR 15. The initrd extends the PCR once it has opened them, and only a reset
 * of the machine makes it zero again. kexec does not, so such a boot may use the state that it finds, but no second one.
 */
export function allowsPcrState(
  enrolment: Enrolment | undefined,
  boot: { id: string; isKexec: boolean },
  pcrState: string,
): boolean {
  if (!boot.isKexec) return pcrState === "reset";
  return enrolment?.kexec?.bootId !== boot.id || enrolment.kexec.pcrState === pcrState;
}

/** Returns the variables that control the initrd: whether it uses the TPM and waits for it, and which kinds of key it tries. */
export function initrdSettings(rules: IdentityRules): string {
  const use = needsTpm(rules) ? "required" : rules.settings.enrol === "never" ? "never" : "optional";
  const keys = expectedTpm(rules)?.slice(0, 3) ?? "ecc rsa";
  return `PROVISION_TPM=${use}\nPROVISION_TPM_KEYS='${keys}'\n`;
}
