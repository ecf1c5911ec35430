/** The stored authentication state of a node. It holds digests, never the credentials themselves. */
export type NodeSecret = {
  nodeId: number;
  /** The boot ID, which identifies one boot in URLs. The one-time boot token is derived from it. */
  bootNonce: string;
  /** SHA-256 of the credential that the node registered with this boot's one-time token. Absent while the token is unused. */
  spentOn?: string;
  /** SHA-256 of the current credential. */
  credentialDigest?: string;
};
