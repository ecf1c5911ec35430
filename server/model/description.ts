import type { Ipv4 } from "../lib/ipv4.ts";
import type { DescribedService } from "./http-service.ts";
import type { ClusterNode, Group, SshHostKey } from "./node.ts";

/** The desired state of the inventory: every group, node and service. Values that the head generates may be absent. */
export type Description = {
  groups: readonly Group[];
  nodes: readonly DescribedNode[];
  services?: readonly DescribedService[];
  /** True: a secret file without a text has none. Absent: it keeps the one that it has, since an export leaves them out. */
  hasSecrets?: true;
  /** True: it is an earlier state of this inventory. */
  isFormer?: true;
  /** True: the description is partial. Stored nodes, groups and fields that it omits are kept. */
  merge?: true;
};

export type DescribedNode = Omit<ClusterNode, "id" | "ip" | "machineId" | "sshPublicKey" | "addedAtMs"> & {
  /** Absent: the one that the node has, or the lowest that is free. */
  ip?: Ipv4;
  /** What an imported file has in place of a usable `ip`. */
  unreadAddress?: string;
  /** Absent: the node's, or made. */
  machineId?: string;
  /** Absent: the node's, or made. A secret. */
  sshHostKey?: SshHostKey;
};

/** The node or group that a validation error belongs to. Its error paths start with `[kind, name]`. */
export type Owner = { kind: "group" | "node"; name: string };
