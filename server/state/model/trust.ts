import type { ProcessorArchitecture } from "../../../common/architecture.ts";
import type { ClusterKey } from "../../../common/membership.ts";
import type { ClusterNode } from "./node.ts";

/** The certificate and private key (PKCS #8) of the cluster's certificate authority, both in PEM format. */
export type Authority = {
  certificate: string;
  key: string;
  /** The subject's common name. It is absent for a cluster's first authority, which has the default name. */
  name?: string;
  /** Cross certificates, newest first. In each, an authority has signed the key of its successor. */
  chain?: readonly string[];
  /** The certificate of the previous authority, for as long as members still trust it. */
  former?: string;
};

/**
 * Records the public key that the head has certified for a node, and the credential with which the node requested the certificate.
 * `boot` is the boot number in the certificate. `given` holds the name and address that the running node uses, which can differ from the
 * inventory. Older releases did not store `given`.
 */
export type MemberBinding = {
  nodeId: number;
  boot: number;
  credentialDigest: string;
  publicKey: string;
  /** A stored binding may lack it. */
  architecture?: ProcessorArchitecture;
  given?: Pick<ClusterNode, "name" | "ip">;
};

/** A key that protects the gossip messages between nodes. `retiredAtMs` is the time at which a newer key replaced it. */
export type KeptKey = ClusterKey & { retiredAtMs?: number };

/**
 * The gossip keys, newest first. `members` lists the nodes that may know the newest key (trust/member-numbers.ts). During a
 * rotation, members accept `next` before any of them sends with it.
 */
export type KeptKeys = { keys: readonly KeptKey[]; members: string; next?: ClusterKey };

/** Stands for the standby head where a node ID is expected, as 0 does for the active head. */
export const standbyNodeId = -1;
