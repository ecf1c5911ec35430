/** The cluster membership that the head sends to the agents. Part of the contract (contract.ts). */

import { hash } from "node:crypto";
import type { ProcessorArchitecture } from "./architecture.ts";

/** What each user of the cluster may do: `uids` may start jobs; 0 only where `rootJobs` of a member allows it. */
export type UserRule = { uidMin: number; uidMax: number };

export type Member = {
  /** 1 to 65,535, or 0 for the head. A node keeps its number until it is removed; another node may then get it. */
  id: number;
  name: string;
  /** The name in its certificate, if it has booted with a name that is now another node's. */
  certifiedName?: string;
  address: string;
  groups: readonly string[];
  role: "node" | "head";
  /** As its agent last reported it; the head's own until then. */
  architecture?: ProcessorArchitecture;
  /** Takes jobs of others. */
  guests: boolean;
  /** Takes no new jobs of others. */
  drained: boolean;
  /** Those of others that run there are ended, too. */
  evicts?: boolean;
  /** Set if an administrator has drained it, so that it takes no new work from its own users either. */
  closed?: { reason?: string };
  /** The owner's limit of guest jobs. */
  jobLimit?: number;
  /** It is a backend of an HTTP service. */
  serves?: boolean;
  /** It boots from its own disk, and therefore runs no agent. */
  bootsLocally?: boolean;
  rootJobs: boolean;
};

/** `boot` is that of the member's newest certificate. Before its first one, it is 0, or above that of the number's earlier holder. */
export type CertifiedMember = Member & { boot: number };

/** What members know each other by (gossip). `key`: 64 hexadecimal digits. */
export type ClusterKey = { id: number; key: string };

/** The member list, as issued by the head. */
export type Membership = {
  /** Of everything but the boots. */
  version: string;
  /** Members send with the first key, and accept all. */
  keys: readonly ClusterKey[];
  /** The version of the trusted authorities (secrets.ts). A member that has another requests its certificate again. */
  authorities?: string;
  members: readonly CertifiedMember[];
  users: UserRule;
  /** The factor by which the intervals and time limits of gossip are longer than usual. Absent if it is 1. */
  gossipSlowdown?: number;
};

/**
 * The response to `GET /members?base=DIGEST`. Without that query, the response is the whole `Membership`.
 * `delta` (delta.ts, in Base64) leads to the list's text from the one whose `resultDigest` is `base`, or from nothing if the head lacks it.
 * `boots` has the ID and the boot of each member that has booted since the head made that text.
 */
export type MemberListDelta = Pick<Membership, "keys"> & {
  delta: string;
  boots: readonly (readonly [number, number])[];
};

/**
 * Returns the text that deltas apply to. It has only a digest of the keys, because a delta may repeat any part of it. The boots are
 * apart from the members, because all can change between two versions.
 */
export function memberListText({ keys, members, ...rest }: Membership): string {
  const withoutBoots = members.map(({ boot: _boot, ...member }) => member);
  return JSON.stringify([
    { ...rest, members: withoutBoots },
    members.map(({ boot }) => boot),
    keysDigest(keys),
  ]);
}

function keysDigest(keys: readonly ClusterKey[]): string {
  return hash("sha256", JSON.stringify(keys));
}

/** Returns undefined if the list has other keys than `keys`. */
export function parseMemberList(
  text: string,
  { keys, boots: laterBoots }: Omit<MemberListDelta, "delta">,
): Membership | undefined {
  const [list, boots, digest] = JSON.parse(text) as [
    Omit<Membership, "members" | "keys"> & { members: Member[] },
    number[],
    string,
  ];
  if (digest !== keysDigest(keys)) return undefined;
  const later = new Map(laterBoots);
  const members = list.members.map((member, at) =>
    Object.assign(member, { boot: later.get(member.id) ?? boots[at] ?? 0 }),
  );
  return { ...list, keys, members };
}

export const maxGossipSlowdown = 8;

/** The present version, in the head's answer to every report: a member that has another asks for the list. */
export const membersHeader = "Provision-Members";

/**
 * `publicKey`: the member's own, made in this boot. P-256, SPKI in PEM. `boot` is the number in the
 * certificate that the member has for this key. A restored head keeps it, because another number would end the member's jobs.
 */
export type CertificateRequest = { publicKey: string; architecture?: ProcessorArchitecture; boot?: number };

/** PEM. After a rotation, cross certificates follow the member's own. During one, `authority` has the new and the old authority. */
export type CertificateResponse = { certificate: string; authority: string };

/** The TCP port of agents. */
export const peerPort = 7946;
