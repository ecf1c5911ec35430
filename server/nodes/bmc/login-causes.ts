import { bmcAccountName } from "../../../common/tasks.ts";
import type { Denial } from "../power/failures.ts";

/** Explains why Redfish refuses the account that the node has created. `repair` is the result of the head's attempt to correct it. */
export function denialCause(denial: Denial, repair: { error: string | undefined } | undefined): string {
  const cause =
    denial === "password-change"
      ? "the BMC demands a new password at the first login of an account; turn that rule off on the BMC"
      : `an account that was created by IPMI may have no Redfish role; give ${bmcAccountName} the role Administrator on the BMC`;
  if (repair === undefined)
    return `${cause}, or set bmc.user and bmc.password so that the head can correct the account`;
  return repair.error === undefined
    ? cause
    : `${cause}. The head cannot correct the account as bmc.user: ${repair.error}`;
}

/** Explains a login that has failed without a refusal, depending on whether the BMC's address `responds` to a probe. */
export function silenceCause(address: string, responds: boolean, usesIpmi: boolean): string {
  if (!responds) return `nothing responds at ${address}; check the BMC's cable, bmc.vlan and bmc.channel`;
  return usesIpmi
    ? `${address} responds, so check on the BMC that IPMI over LAN is on, and that a new account need not change its password`
    : `${address} responds, so check on the BMC that Redfish is on`;
}
