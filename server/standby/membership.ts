// A machine is a member if its state directory has a membership file. A single head has none.
import { join } from "node:path";
import { z } from "zod";
import { stateArea } from "../state/store/head-areas.ts";
import { membershipFile } from "../state/store/state-files.ts";
import { claim } from "../base/os/ownership.ts";
import { parseJson } from "../../common/parse-json.ts";
import { AppError } from "../base/lib/errors.ts";
import { type Ipv4, parseIpv4 } from "../base/lib/ipv4.ts";
import { newerFormatError } from "../base/lib/newer-format.ts";
import { readIfExists, replaceFile } from "../base/os/files.ts";

/** The TCP ports on each member's own address. They differ from etcd's defaults, because a witness may run another etcd. */
export const memberPorts = { etcdClient: 7379, etcdPeer: 7380, channel: 7381 } as const;

export const defaultTakeoverMs = 3000;

const format = 1;

export const addressSchema = z.custom<Ipv4>(
  (text) => typeof text === "string" && parseIpv4(text) !== undefined,
  "expected an IPv4 address",
);

const memberSchema = z.object({
  /** The digest of the member's public key. A machine that joins again gets a new one. */
  id: z.string(),
  /** The machine's name, which is not the name that nodes use for the head. */
  name: z.string(),
  role: z.enum(["head", "witness"]),
  /** The machine's own address, which never moves. */
  address: addressSchema,
  /** Set while the member belongs to the etcd cluster. Either one member does or all three do. */
  seat: z
    .object({
      /** Names the data directory, so that a member that is added to etcd again starts with an empty one. */
      id: z.string().regex(/^[0-9a-f]+$/),
      /** The names of the etcd members when this one was added, including itself. */
      peers: z.array(z.string()),
      /** False while the member is a learner. */
      votes: z.boolean(),
    })
    .optional(),
});

export const rosterSchema = z.object({
  /** Increases when `provision head force` replaces the etcd cluster. It takes precedence over `revision`. */
  generation: z.int(),
  /** Increases with each change. The members of revision 0 create the etcd cluster. */
  revision: z.int(),
  /** The time that the standby waits for a silent active head. */
  takeoverMs: z.int(),
  members: z.array(memberSchema),
  /** The members' addresses before a removal. No node gets one until the replacements, which may want them, have joined. */
  heldAddresses: z.array(addressSchema).optional(),
  invitations: z.array(
    z.object({
      role: memberSchema.shape.role,
      /** The SHA-256 digest of the secret. */
      digest: z.string(),
      expiresAtMs: z.number(),
      /** The ID of the member that has used it. */
      usedBy: z.string().optional(),
    }),
  ),
});

const membershipSchema = z.object({
  format: z.literal(format),
  /** A random ID that all members share. */
  cluster: z.string(),
  self: memberSchema.omit({ seat: true }),
  /** The newest roster that this machine has seen. It lacks `self` if the machine has been removed. */
  roster: rosterSchema,
});

export type RosterMember = z.output<typeof memberSchema>;
export type MemberRole = RosterMember["role"];
/** The list of members and their common settings. */
export type Roster = z.output<typeof rosterSchema>;
export type Membership = Omit<z.output<typeof membershipSchema>, "format">;

/** Returns the paths of a member's files. Only heads have `authorityKey` and `dataKey`. */
export function memberFiles(stateDirectory: string) {
  const directory = join(stateDirectory, "heads");
  return {
    directory,
    membership: membershipFile(stateDirectory),
    authority: join(directory, "authority.crt"),
    authorityKey: join(directory, "authority.key"),
    certificate: join(directory, "member.crt"),
    key: join(directory, "member.key"),
    /** Encrypts the values in etcd. */
    dataKey: join(directory, "data.key"),
    etcdData: (seatId: string) => join(directory, `etcd-${seatId}`),
  };
}

/** Returns undefined on a single head. @throws AppError if the file is damaged, because the machine must not serve alone then */
export function readMembership(stateDirectory: string): Membership | undefined {
  const file = memberFiles(stateDirectory).membership;
  const text = readIfExists(file);
  if (text === undefined) return undefined;
  const value = parseJson(text);
  const found: unknown = Object(value).format;
  if (typeof found === "number" && found > format) throw newerFormatError(file, `format ${found}`);
  const parsed = membershipSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw new AppError("environment", `${file} is damaged`, {
    hint: "on the active head, run provision head remove for this machine; then delete the file and join again",
  });
}

export function writeMembership(stateDirectory: string, membership: Membership): void {
  const files = memberFiles(stateDirectory);
  claim(stateArea(files.directory));
  replaceFile(files.membership, `${JSON.stringify({ format, ...membership }, null, 2)}\n`, { mode: 0o600 });
}

/** Returns this machine's entry in the roster, or undefined if it has been removed. */
export function ownEntry({ self, roster }: Membership): RosterMember | undefined {
  return roster.members.find(({ id }) => id === self.id);
}

/** Returns the other head, if one has joined. */
export function otherHead({ self, roster }: Membership): RosterMember | undefined {
  return roster.members.find(({ id, role }) => role === "head" && id !== self.id);
}

/** Only a head with a vote may become active. Any other head would depend on an etcd that runs on one other machine. */
export function hasVote(membership: Membership): boolean {
  return ownEntry(membership)?.seat?.votes === true;
}

/** Returns true if etcd runs only on this machine. No other head can take over then, until this one has given it a seat. */
export function isOnlySeat(membership: Membership): boolean {
  return (
    hasVote(membership) && membership.roster.members.filter(({ seat }) => seat !== undefined).length === 1
  );
}

/** Returns the URLs of the etcd members that serve clients, this machine's first. A learner serves none. */
export function etcdEndpoints({ self, roster }: Membership): string[] {
  return roster.members
    .filter(({ seat }) => seat?.votes === true)
    .toSorted((left, right) => Number(right.id === self.id) - Number(left.id === self.id))
    .map(clientUrl);
}

/** Returns the addresses that no node may have. */
export function reservedAddresses({ members, heldAddresses = [] }: Roster): Ipv4[] {
  return [...new Set([...members.map(({ address }) => address), ...heldAddresses])];
}

export function isNewer(roster: Roster, than: Roster): boolean {
  return roster.generation === than.generation
    ? roster.revision > than.revision
    : roster.generation > than.generation;
}

export function clientUrl({ address }: Pick<RosterMember, "address">): string {
  return `https://${address}:${memberPorts.etcdClient}`;
}

export function peerUrl({ address }: Pick<RosterMember, "address">): string {
  return `https://${address}:${memberPorts.etcdPeer}`;
}
