import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { DescribedService } from "./http-service.ts";
import type { ClusterNode, Group, SshHostKey } from "./node.ts";
import type { SiteFiles } from "./site-files.ts";
import type { FileContent } from "./settings/file-content.ts";

/** The desired state of the inventory: every group, node and service. Values that the head generates may be absent. */
export type Description = {
  groups: readonly Group[];
  nodes: readonly DescribedNode[];
  services?: readonly DescribedService[];
  /** If absent, the stored files are kept. */
  siteFiles?: SiteFiles;
  suspects?: readonly Suspect[];
  /** The paths on the nodes whose content comes from a local file that only its owner can read. */
  ownerOnly?: readonly string[];
  /** True if the input includes secrets. Otherwise, a secret file that has no content in the input keeps its stored content. */
  hasSecrets?: true;
  /** True if this is an earlier state of the same inventory, as in a rollback. */
  isFormer?: true;
  /** True: the description is partial. Stored nodes, groups and fields that it omits are kept. */
  merge?: true;
  /** True if the stored services are kept although the description omits them. */
  keepsServices?: true;
};

/**
 * A file whose source suggests that it is private. Without `content`, this applies to any new content at the path.
 * `isByMode` is set if only the permissions of the local file suggest it.
 */
export type Suspect = { path: string; content?: FileContent; reason: string; isByMode?: true };

export type DescribedNode = Omit<ClusterNode, "id" | "ip" | "machineId" | "sshPublicKey" | "addedAtMs"> & {
  /** If absent, the node keeps its address. A new node gets the lowest free address. */
  ip?: Ipv4;
  /** The address in an imported file, if it is invalid or already in use. It is set instead of `ip`. */
  unreadAddress?: string;
  /** If absent, the node keeps its machine ID. A new node gets a generated one. */
  machineId?: string;
  /** A secret. If absent, the node keeps its key. A new node gets a generated one. */
  sshHostKey?: SshHostKey;
};

/** The node or group that a validation error belongs to. Its error paths start with `[kind, name]`. */
export type Owner = { kind: "group" | "node"; name: string };
