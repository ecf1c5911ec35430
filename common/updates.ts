/**
 * Live updates of a running node's files. Part of the contract (contract.ts).
 *
 * The response to each report names the version of the files that the node should have. If the agent has another, it sends
 * `GET /updates` with `Upgrade: provision-updates`. After the status 101, the connection carries TLS 1.3: the node
 * presents its member certificate, and the head one for member 0 from the authority that the node received at boot. Then:
 *
 *     agent: UpdateRequest as one line of JSON
 *     head:  UpdateHeader as one line of JSON, then the bytes of each of its `contents`
 *
 * If the request has `zstd`, the line is a `PackedHeader` instead, and the UpdateHeader follows it, compressed with Zstandard.
 */
import type { AccountClash, AddedAccounts } from "./accounts.ts";

export const updatesHeader = "Provision-Updates";
export const updatesProtocol = "provision-updates";

/** The head sends this header with the status 101 if the agent may resume the TLS session of its last download. */
export const resumptionHeader = "Provision-Resumption";

/** The file that holds a node's `InstalledFiles`, as JSON. The overlay brings the first one. */
export const installedFile = "/etc/provision/updates.json";

/** A file that the head keeps current on a running node. */
export type LiveFile = {
  path: string;
  /** Of the path, content, mode, owner and link. */
  digest: string;
  mode: number;
  /** `USER` or `USER:GROUP`. Default: root. */
  owner?: string;
  /** Makes it a symbolic link to this path. */
  link?: string;
  /** A systemd unit to reload or restart, if it is running, after the file has changed or was removed. */
  reload?: string;
  /** A systemd unit to start when the file appears, and to stop when it is removed. */
  starts?: string;
  /** The feature of the head that contributes it. */
  source?: string;
};

export type Manifest = {
  version: string;
  files: readonly LiveFile[];
  /** Paths, and names of sources, whose files the node must leave as they are, because the head cannot render them now. */
  keep: readonly string[];
};

/** `have`: the digests of the files that the node has. `zstd`: the agent accepts deltas (delta.ts), and otherwise gets whole contents. */
export type UpdateRequest = { have: readonly string[]; zstd?: boolean | undefined };

/** With `isDelta`, the bytes are a delta from the node's file with the digest `base`, or from nothing. */
export type SentContent = { digest: string; bytes: number; isDelta?: true; base?: string | undefined };

export type UpdateHeader = Manifest & { contents: readonly SentContent[] };

export type PackedHeader = { headerBytes: number };

/** Digests of what a node applies only when it boots, by subject: `image`, `network`. */
export type BootDigests = Readonly<Record<string, string>>;

/** `version`: of the last manifest that the node has applied completely. */
export type UpdatesReport = { version: string; boot: BootDigests };

export type InstalledFiles = UpdatesReport & {
  /** The certificate of the cluster's authority, in PEM. */
  authority: string;
  files: readonly LiveFile[];
  added: AddedAccounts;
  clashes: readonly AccountClash[];
};
