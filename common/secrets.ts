/** How an agent tells the head which secrets its node uses, so that the head can rotate them. Part of the contract (contract.ts). */
import { hash } from "node:crypto";
import type { ClusterKey } from "./membership.ts";
import type { LiveFile } from "./updates.ts";

export const hostKeyFile = "/etc/ssh/ssh_host_ed25519_key";
export const knownHostsFile = "/etc/ssh/ssh_known_hosts";
export const mungeKeyFile = "/etc/provision/munge.key";

/** The digests that the manifest gives these files (updates.ts). A field is absent if the node does not have the file. */
export type SecretFiles = { hostKey?: string; knownHosts?: string; mungeKey?: string };

/** Identifies secrets without revealing them. `gossipKeys` and `authorities` are absent until the node has joined the cluster. */
export type SecretsReport = SecretFiles & { gossipKeys?: string; authorities?: string };

const fields: ReadonlyMap<string, keyof SecretFiles> = new Map([
  [hostKeyFile, "hostKey"],
  [knownHostsFile, "knownHosts"],
  [mungeKeyFile, "mungeKey"],
]);

export function secretFilesIn(files: readonly LiveFile[]): SecretFiles {
  const found: SecretFiles = {};
  for (const { path, digest } of files) {
    const field = fields.get(path);
    if (field !== undefined) found[field] = digest;
  }
  return found;
}

/** Lists the IDs of the gossip keys in their order, which also tells which key a member sends with. */
export function gossipKeysVersion(keys: readonly ClusterKey[]): string {
  return keys.map(({ id }) => id).join(" ");
}

/** Returns a short digest of the trusted authorities, which are given in PEM. */
export function authoritiesVersion(authorities: string): string {
  return hash("sha256", authorities).slice(0, 16);
}
