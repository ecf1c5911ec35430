// The active head's side of `provision head join`.
import { z } from "zod";
import type { Config } from "../state/config/config.ts";
import { readConfigText } from "../state/config/load.ts";
import { AppError } from "../base/lib/errors.ts";
import { formatSubnet, type Ipv4, isHostOf } from "../base/lib/ipv4.ts";
import { toLabel } from "../state/model/host-name.ts";
import { provisionVersion } from "../paths.ts";
import { isMemberKey } from "../nodes/trust/authority.ts";
import { type Credentials, issueCredentials, memberIdOf, readIssuer } from "./certificates.ts";
import { clockMessage, maxClockOffsetMs } from "./describe-pair.ts";
import { findInvitation, vacancies } from "./invitation.ts";
import { addressSchema, type Membership, type Roster, type RosterMember } from "./membership.ts";
import { usedBytes } from "./preflight.ts";
import type { Seats } from "./seats.ts";

const joinRequestSchema = z.object({
  secret: z.string(),
  name: z.string(),
  role: z.enum(["head", "witness"]),
  address: addressSchema,
  publicKey: z.string().refine(isMemberKey),
  version: z.string(),
  nowMs: z.number(),
  /** False to check the request without using the invitation. */
  commit: z.boolean(),
});
export type JoinRequest = z.output<typeof joinRequestSchema>;

export type JoinResponse = {
  etcdVersion: string;
  /** Only for a head: the text of the configuration, and the size of the images. */
  site?: { configuration: string; imageBytes: number };
  /** Only after a commit. */
  granted?: { credentials: Credentials; membership: Membership };
};

/** Only the active head knows these facts. */
export type Site = {
  config: Config;
  /** Returns why no member may have an address, such as a node that has it. */
  addressError: (address: Ipv4) => Promise<string | undefined>;
};

type Deps = {
  site: Site;
  seats: Pick<Seats, "update">;
  membership: () => Membership;
  etcdVersion: () => Promise<string>;
};

/** Checks a request to join, and adds the member to the roster if it asks for that. @throws AppError */
export async function admit(
  body: unknown,
  { site, seats, membership, etcdVersion }: Deps,
): Promise<JoinResponse> {
  const request = joinRequestSchema.safeParse(body).data;
  if (request === undefined)
    throw new AppError("invalid", "the request to join is malformed", {
      hint: "install the same version of Provision",
    });
  const { name, role, address, publicKey } = request;
  const member = { id: memberIdOf(publicKey), name, role, address };
  const { cluster, self, roster } = membership();
  const check = (current: Roster): Partial<Roster> => withMember(current, request, member);
  check(roster);
  checkMachine(request, self.name);
  await checkIdentity(member, site);
  const { file, imageStore, stateDirectory } = site.config;
  const response: JoinResponse = {
    etcdVersion: await etcdVersion(),
    ...(role === "head"
      ? { site: { configuration: readConfigText(file), imageBytes: await usedBytes(imageStore) } }
      : {}),
  };
  if (!request.commit) return response;
  const credentials = issueCredentials(readIssuer(stateDirectory), member, publicKey);
  const joined = { cluster, self: member, roster: await seats.update(check) };
  return { ...response, granted: { credentials, membership: joined } };
}

/** Returns the changes that add a member to the roster. @throws AppError if it may not join */
function withMember(roster: Roster, { secret }: JoinRequest, member: RosterMember): Partial<Roster> {
  const invitation = findInvitation(roster, secret, member.id, Date.now());
  if (invitation.role !== member.role)
    throw new AppError("forbidden", `the invitation is for a ${invitation.role}`);
  const earlier = roster.members.find(({ id }) => id === member.id);
  if (earlier?.name === member.name && earlier.address === member.address) return {};
  const members = roster.members.filter((each) => each !== earlier);
  if (!vacancies(members).includes(member.role))
    throw new AppError("conflict", `the cluster has no room for another ${member.role}`);
  for (const { name, address } of members) {
    if (name === member.name) throw identityError(member, "name", `another member is named ${name}`);
    if (address === member.address)
      throw identityError(member, "address", `${address} is the address of ${name}`);
  }
  return {
    members: [...members, member],
    heldAddresses: vacancies([...members, member]).length === 0 ? [] : roster.heldAddresses,
    invitations: roster.invitations.map((each) =>
      each === invitation ? { ...each, usedBy: member.id } : each,
    ),
  };
}

/** @throws AppError if a member cannot have this name or address */
export async function checkIdentity(member: RosterMember, { config, addressError }: Site): Promise<void> {
  const { name, role, address } = member;
  if (toLabel(name) !== name)
    throw identityError(member, "name", "expected a host name of lower-case letters, digits and hyphens");
  const error =
    role === "head" && !isHostOf(config.subnet, address)
      ? `${address} is not in the nodes' subnet ${formatSubnet(config.subnet)}`
      : await addressError(address);
  if (error !== undefined) throw identityError(member, "address", error);
}

export function identityError(
  { role }: Pick<RosterMember, "role">,
  field: "name" | "address",
  message: string,
): AppError {
  return new AppError("invalid", `this machine cannot join as a ${role}`, {
    errors: [{ path: [field], message }],
  });
}

function checkMachine({ name, version, nowMs }: JoinRequest, headName: string): void {
  if (version !== provisionVersion) {
    throw new AppError(
      "conflict",
      `${name} has Provision ${version}, but ${headName} runs ${provisionVersion}`,
      {
        hint: "install the same version on both",
      },
    );
  }
  const offsetMs = nowMs - Date.now();
  if (Math.abs(offsetMs) > maxClockOffsetMs)
    throw new AppError("conflict", clockMessage(name, headName, offsetMs), {
      hint: "synchronize the clocks with NTP",
    });
}
