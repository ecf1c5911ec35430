import {
  firewallOwner,
  managementTable,
  removeFirewall,
} from "../../network-services/management/firewall.ts";
import { readNat, removeNat } from "../../network-services/nat/kernel.ts";
import { natTable } from "../../network-services/nat/ruleset.ts";
import { findServerProgram } from "../../state/host/server-programs.ts";
import type { Session } from "./session.ts";

/** Removes the table of the management network, which stays in the kernel when the head stops. */
export async function removeManagementFirewall(session: Session): Promise<void> {
  const nft = session.root.isThisMachine ? findServerProgram("nat", "") : undefined;
  if (nft === undefined || (await firewallOwner(nft)) === undefined) return;
  if (!session.dryRun) await removeFirewall(nft);
  session.report({ action: "remove", type: "table", name: managementTable });
}

/** Removes the NAT table and the forwarding settings, which stay in the kernel when the head stops. */
export async function removeLeftoverNat(session: Session): Promise<void> {
  const nft = session.root.isThisMachine ? findServerProgram("nat", "") : undefined;
  // Reading fails in a dry run without root, and on a kernel without nftables.
  const table = nft === undefined ? undefined : await readNat(nft).catch(() => undefined);
  if (nft === undefined || table === undefined) return;
  if (!session.dryRun) await removeNat(nft, table.enabled);
  session.report({ action: "remove", type: "table", name: natTable });
}
