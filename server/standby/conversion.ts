import { randomUUID } from "node:crypto";
import { readMachineNetwork } from "../state/config/machine.ts";
import { type Ipv4, isHostOf } from "../base/lib/ipv4.ts";
import type { InvitationsResponse } from "../state/model/responses/heads.ts";
import { holderOf } from "../base/net/address-holder.ts";
import { checkIdentity, identityError, type Site } from "./admission.ts";
import { generateMemberKey, memberIdOf, publicKeyOf } from "./certificates.ts";
import { etcdVersion } from "./etcd-program.ts";
import { etcdSpaceBytes } from "./describe-pair.ts";
import { createInvitations } from "./invitation.ts";
import { checkPairOwnsServer } from "../netboot/nfs/standby.ts";
import { checkPorts, checkSpace, machineName } from "./preflight.ts";
import { found, foundingRoster } from "./transitions.ts";

export type ConversionRequest = {
  name: string | undefined;
  address: Ipv4 | undefined;
  takeoverMs: number;
  expiresAtMs: number;
  dryRun: boolean;
};

/** Checks that a single head can become the first member. `write` must run while it serves nothing. @throws AppError */
export async function planConversion(
  site: Site,
  { name = machineName(), address, takeoverMs, expiresAtMs, dryRun }: ConversionRequest,
  searchPath: string,
): Promise<{ response: InvitationsResponse; write: () => void }> {
  const { config } = site;
  const key = generateMemberKey();
  const self = {
    id: memberIdOf(publicKeyOf(key)),
    name,
    role: "head",
    address: address ?? secondAddress(site),
  } as const;
  await checkIdentity(self, site);
  const holder = await holderOf(self.address, config.interface);
  if (holder !== undefined)
    throw identityError(
      { role: "head" },
      "address",
      `another machine (${holder}) already uses ${self.address}`,
    );
  checkSpace(config.stateDirectory, etcdSpaceBytes, "etcd");
  await checkPorts();
  await checkPairOwnsServer(config, searchPath, { isServing: true });
  // The command installs etcd after its dry run.
  if (!dryRun) await etcdVersion(searchPath);
  const { stored, invitations } = createInvitations(self, ["head", "witness"], expiresAtMs);
  const roster = { ...foundingRoster(self, 0, takeoverMs), invitations: stored };
  return {
    response: { dryRun, converts: true, expiresAtMs, invitations },
    write: () => found(config.stateDirectory, key, { cluster: randomUUID(), self, roster }),
  };
}

/** Returns the interface's other address in the nodes' subnet. */
function secondAddress({ config }: Site): Ipv4 {
  const [first, ...more] = (readMachineNetwork().interfaces[config.interface] ?? [])
    .map(({ address }) => address as Ipv4)
    .filter((address) => address !== config.address && isHostOf(config.subnet, address));
  if (first !== undefined && more.length === 0) return first;
  throw identityError(
    { role: "head" },
    "address",
    `required: ${config.address} will move between the heads, so this machine needs a free address of its own in the same subnet`,
  );
}
