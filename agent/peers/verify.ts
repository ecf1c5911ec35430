import type { Member } from "../../common/membership.ts";

/** Who a certificate of the cluster's authority says its holder is. */
export type ClaimedIdentity = { id: number; name: string; boot: number };

/** As the head writes it into the certificate: subject alternative name `URI:provision:member:7:1763871600:n007`. */
const identityUri = /^URI:provision:member:(\d{1,5}):(\d{1,10}):([a-z0-9][a-z0-9.-]{0,252})$/;

export function readIdentity(subjectAltName: string | undefined): ClaimedIdentity | undefined {
  const [, id, boot, name] = identityUri.exec(subjectAltName ?? "") ?? [];
  if (id === undefined || boot === undefined || name === undefined) return undefined;
  return { id: Number(id), boot: Number(boot), name };
}

/** What is known of the members: the list of the head, and what they showed since. */
export type KnownMembers = {
  byId: (id: number) => Member | undefined;
  newestBoot: (id: number) => number;
};

/** Returns true if the member's certificate may have this name. The list may be older than the member's last boot. */
export function bearsName(member: Member | undefined, name: string | undefined): member is Member {
  return member !== undefined && (name === member.name || name === (member.certifiedName ?? member.name));
}

/**
 * A certificate of the authority is not enough: a node keeps its own when it is removed, and another has the number after it. So its
 * holder must be in the list under the same number and name, and no newer boot of it may be known.
 */
export function admission(
  claim: ClaimedIdentity | undefined,
  known: KnownMembers,
): Member | { refused: string } {
  if (claim === undefined) return { refused: "its certificate does not identify a cluster member" };
  const member = known.byId(claim.id);
  if (!bearsName(member, claim.name))
    return { refused: `${claim.name} (${claim.id}) is not a cluster member` };
  if (claim.boot < known.newestBoot(claim.id))
    return { refused: `its certificate is from an earlier boot of ${claim.name}` };
  return member;
}
