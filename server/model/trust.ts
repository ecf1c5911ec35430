import type { ProcessorArchitecture } from "../../common/architecture.ts";
import type { ClusterKey } from "../../common/membership.ts";
import type { ClusterNode } from "./node.ts";

/** The certificate and private key (PKCS #8) of the cluster's certificate authority, both in PEM format. */
export type Authority = { certificate: string; key: string };

/**
 * Records which public key the head has certified for a node, and for which credential. `boot` is the boot number in the certificate.
 * `given` is the name and address that the running node uses, which can differ from the inventory; older releases did not store it.
 */
export type MemberBinding = {
  nodeId: number;
  boot: number;
  credentialDigest: string;
  publicKey: string;
  /** Absent if the agent is too old to report it. */
  architecture?: ProcessorArchitecture;
  given?: Pick<ClusterNode, "name" | "ip">;
};

/** A gossip key. `retiredAtMs` is the time at which a newer key replaced it. */
export type KeptKey = ClusterKey & { retiredAtMs?: number };

/** `keys` is sorted newest first. `members` lists the IDs of the members that had the newest key, separated by spaces. */
export type KeptKeys = { keys: readonly KeptKey[]; members: string };
