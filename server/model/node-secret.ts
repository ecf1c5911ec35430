/** The stored authentication state of a node. It holds digests, never the credentials themselves. */
export type NodeSecret = {
  nodeId: number;
  /** Identifies the boot in its URLs. The boot token is derived from it. */
  bootNonce: string;
  /** SHA-256 of the credential that this boot's token was exchanged for. */
  spentOn?: string;
  /** SHA-256 of the current credential. */
  credentialDigest?: string;
};
