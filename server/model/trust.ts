import type { ProcessorArchitecture } from "../../common/architecture.ts";
import type { ClusterKey } from "../../common/membership.ts";
import type { ClusterNode } from "./node.ts";

/** PEM: the authority's own certificate, and its key (PKCS #8). */
export type Authority = { certificate: string; key: string };

/**
 * Which key a node was certified with, for which credential. `boot`: as in its certificate. `given`: what it is called and where it is for as long as it
 * runs, whatever the inventory says by then; older heads did not keep it.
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

/** The newest first. `retiredAtMs`: when the one after it came. */
export type KeptKey = ClusterKey & { retiredAtMs?: number };

/** `members`: the numbers of those who had the newest key, with spaces between. */
export type KeptKeys = { keys: readonly KeptKey[]; members: string };
