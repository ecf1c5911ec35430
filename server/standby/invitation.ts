// An invitation authenticates both sides: it names the key of the inviting head, and the joining machine presents its secret.
import { createHash, randomBytes } from "node:crypto";
import { AppError } from "../base/lib/errors.ts";
import { type Ipv4, parseIpv4 } from "../base/lib/ipv4.ts";
import type { InvitationsResponse } from "../state/model/responses/heads.ts";
import type { MemberRole, Roster, RosterMember } from "./membership.ts";

export type Invitation = { role: MemberRole; address: Ipv4; headId: string; secret: string };

/** @throws AppError("invalid") without quoting the text, which may be a secret */
export function parseInvitation(text: string): Invitation {
  const [, role, host = "", headId = "", secret = ""] =
    /^(head|witness):([\d.]+):([0-9a-f]{32}):([0-9a-f]{32})$/.exec(text.trim()) ?? [];
  const address = parseIpv4(host);
  if (address !== undefined) return { role: role as MemberRole, address, headId, secret };
  throw new AppError("invalid", "the invitation is incomplete or malformed", {
    hint: "copy the whole command that provision head invite has printed",
  });
}

/** Returns the roles for which the cluster has room. */
export function vacancies(members: readonly Pick<RosterMember, "role">[]): MemberRole[] {
  const count = (wanted: MemberRole): number => members.filter(({ role }) => role === wanted).length;
  return [
    ...(count("head") < 2 ? ["head" as const] : []),
    ...(count("witness") < 1 ? ["witness" as const] : []),
  ];
}

/** Creates one invitation for each role. Only their digests are stored. */
export function createInvitations(
  head: Pick<RosterMember, "id" | "address">,
  roles: readonly MemberRole[],
  expiresAtMs: number,
): { stored: Roster["invitations"]; invitations: InvitationsResponse["invitations"] } {
  const secrets = roles.map((role) => ({ role, secret: randomBytes(16).toString("hex") }));
  return {
    stored: secrets.map(({ role, secret }) => ({ role, digest: digestOf(secret), expiresAtMs })),
    invitations: secrets.map(({ role, secret }) => ({
      role,
      invitation: [role, head.address, head.id, secret].join(":"),
    })),
  };
}

/** Returns the invitation with a secret. The member that has used it may repeat its request. @throws AppError */
export function findInvitation(
  { invitations }: Roster,
  secret: string,
  memberId: string,
  nowMs: number,
): Roster["invitations"][number] {
  const found = invitations.find(({ digest }) => digest === digestOf(secret));
  const refusal = (message: string): AppError =>
    new AppError("forbidden", message, {
      hint: "run provision head invite on the active head for a new one",
    });
  if (found === undefined) throw refusal("the invitation is unknown, or a newer one has replaced it");
  if (found.usedBy !== undefined && found.usedBy !== memberId)
    throw refusal("the invitation has already been used");
  if (found.expiresAtMs <= nowMs) throw refusal("the invitation has expired");
  return found;
}

function digestOf(secret: string): string {
  return createHash("sha256").update(secret).digest("hex");
}
