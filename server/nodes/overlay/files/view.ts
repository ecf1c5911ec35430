import type { StorageConfig } from "../../../../common/contract.ts";
import { AppError, type ValidationError } from "../../../base/lib/errors.ts";
import type { Ipv4 } from "../../../base/lib/ipv4.ts";
import type { Directory } from "../../../state/model/directory.ts";
import type { ImageVersion } from "../../../state/model/image.ts";
import { namedAddresses } from "../../../state/model/node-names.ts";
import type { HeadExport } from "../../../state/model/mounts.ts";
import { type ClusterNode, isNodeName, nameClash, type SshHostKey } from "../../../state/model/node.ts";
import type { EffectiveSettings } from "../../../state/model/settings/settings.ts";
import type { NodePrograms } from "../../../state/host/agent-bundle.ts";
import type { Templates } from "../../../base/template/engine.ts";
import type { OverlayFile } from "./overlay-file.ts";
import { type FstabEntry, fstabEntries, nfsDefaults } from "./mounts.ts";
import type { HeadServers } from "./head-servers.ts";
import { ListedNode, traitsOf } from "./listed-node.ts";
import { type SiteNames, siteNames } from "./site-names.ts";
import { portNames } from "./network/resolve.ts";
import type { NetworkInput } from "./network/resolved.ts";

/** All that the files of one node depend on. */
export type OverlayInput = {
  node: ClusterNode;
  /** What holds for it after all inheritance. */
  settings: EffectiveSettings;
  /** The image version that the node boots or runs. It is absent if the store has none, and while an inventory is validated. */
  image?: ImageVersion;
  sshHostKey: SshHostKey;
  /** The old and the new key of each node whose host key is being replaced. */
  hostKeyChanges?: readonly { formerPublicKey: string; next: Pick<SshHostKey, "publicKey"> }[] | undefined;
  /** The whole inventory, in the order in which files shall list it. */
  nodes: readonly ClusterNode[];
  /** /etc/hosts and the SSH known hosts list these entries, if they differ from `nodes`. A renamed node that still runs is there twice. */
  hosts?: readonly ClusterNode[];
  /** The inventory that `nodes` is from. Without it, nodes are listed with their inventory address only. */
  directory?: Directory;
  head: {
    name: string;
    address: Ipv4;
    /** Empty: the cluster has none, names are short. */
    domain: string;
    /** Where nodes reach the head by HTTP, without a path: `http://10.0.1.1:8080`. */
    url: string;
  };
  network?: NetworkInput["network"];
  /** One public key a line of authorized_keys(5). */
  authorizedKeys: readonly string[];
  /** This boot's token (common/contract.ts). */
  token: string;
  /** `authority` is the certificate with which the node verifies the head. */
  tls: { bootId: string; authority: string };
  /** agent-bundle.ts */
  programs: NodePrograms;
  /** Absent: the node has no disks that we mind. */
  storage?: StorageConfig | undefined;
  /** The source of /shared (`10.0.1.1:/shared`), if the head has it, and the options that the NFS server needs (`vers=4.1`). */
  sharedMount: { source: string | undefined; options: string };
  /** The file server's export that nodes mount as /shared instead. */
  sharedSource?: string | undefined;
  /** The other directories that the head exports. */
  exports?: readonly HeadExport[];
  /** Empty: the node has no resolver. */
  dns: readonly Ipv4[];
  /** Domains in which the node's resolver looks for short names. */
  search: readonly string[];
  headServers?: HeadServers;
  /** The administrator's; absent: the head's configuration names no directory of them. */
  ownTemplates?: Templates;
  /** The results of those that have been rendered for this node already, by template. */
  rendered?: ReadonlyMap<string, Uint8Array>;
  /** Whether nodes get the head's accounts. Their users can then log in from node to node. */
  accounts?: boolean;
  /** The defaults of the settings `limits.enabled` and `recovery.reboot`. Absent: both are off. */
  recovery?: { limits: boolean; reboot: boolean };
  /** Whether the built-in health checks drain a node by default. */
  health?: { drain: boolean };
  /** The files of the head's other features (file-sources.ts). */
  contributed?: readonly OverlayFile[];
};

/** What a node's templates may say: `templates/node/*.hbs` can use these names and no others. */
export type NodeView = {
  node: { name: string; ip: string; macs: readonly string[]; machineId: string; groups: readonly string[] };
  /** Where the node speaks to the head (common/contract.ts). */
  url: string;
  token: string;
  /** Names of the ports that are described. */
  ports: readonly string[];
  head: { name: string; address: string; url: string };
  domain: string | null;
  dns: readonly string[];
  search: readonly string[];
  authorizedKeys: readonly string[];
  shared: FstabEntry | null;
  mounts: readonly FstabEntry[];
  nodes: readonly ListedNode[];
  /** The node's groups, including the inherited ones. */
  allGroups: readonly string[];
  names: () => SiteNames;
};

/** Where nodes have the cluster's common work space. */
const sharedTarget = "/shared";

/** Returns the template variables of a node. Throws with every value that would corrupt a generated file. */
export function nodeView(input: OverlayInput, clusterErrors: readonly ValidationError[]): NodeView {
  const errors = [...inputErrors(input), ...clusterErrors];
  if (errors.length > 0) {
    throw new AppError("invalid", `cannot generate the overlay of node ${JSON.stringify(input.node.name)}`, {
      errors,
    });
  }
  const { node, head, token, dns, search, authorizedKeys, sharedMount, sharedSource } = input;
  // With the type nfs, mount.nfs falls back to version 3 if the file server has nothing newer.
  const source = sharedSource ?? sharedMount.source;
  const shared =
    sharedSource === undefined
      ? { options: sharedMount.options, type: "nfs4" }
      : { options: nfsDefaults.join(), type: "nfs" };
  return {
    node: { name: node.name, ip: node.ip, macs: node.macs, machineId: node.machineId, groups: node.groups },
    url: `${head.url}/node/${node.id}`,
    token,
    ports: portNames(input.settings),
    head: { name: head.name, address: head.address, url: head.url },
    domain: head.domain === "" ? null : head.domain,
    dns,
    // A DHCP option can hold any bytes, and resolv.conf has no quoting.
    search: search.filter((name) => /^[\w.-]+$/.test(name)),
    authorizedKeys,
    shared: source === undefined ? null : { ...shared, source, target: sharedTarget },
    mounts: fstabEntries(input.settings, {
      address: head.address,
      exports: input.exports ?? [],
      options: sharedMount.options,
    }),
    get nodes() {
      return listedNodes(input.nodes, head.name, input.directory);
    },
    allGroups: traitsOf(node, input.directory).allGroups,
    names: () => siteNames(input.directory),
  };
}

const listed = new WeakMap<
  readonly ClusterNode[],
  { headName: string; directory: Directory | undefined; nodes: NodeView["nodes"] }
>();

/** Returns the `nodes` of templates, memoized per inventory. Stored names that would shadow another host are omitted. */
export function listedNodes(
  all: readonly ClusterNode[],
  headName: string,
  directory: Directory | undefined,
): NodeView["nodes"] {
  const known = listed.get(all);
  if (known?.headName === headName && known.directory === directory) return known.nodes;
  const nodes: ListedNode[] = [];
  for (const node of all) {
    const { name, ip, sshPublicKey } = node;
    if (nameClash(name, headName) !== undefined) continue;
    const others = directory === undefined ? [] : namedAddresses(node, directory).slice(1);
    const addresses = others.filter((each) => each.name !== headName);
    const listing = { name, ip, hostKey: withoutComment(sshPublicKey), addresses };
    nodes.push(new ListedNode(listing, traitsOf(node, directory)));
  }
  listed.set(all, { headName, directory, nodes });
  return nodes;
}

/** `ssh-ed25519 AAAA…`: known_hosts(5) has no use for the comment. */
export function withoutComment(publicKey: string): string {
  return publicKey.split(" ", 2).join(" ").trim();
}

function inputErrors(input: OverlayInput): readonly ValidationError[] {
  const errors: ValidationError[] = [];
  const want = (holds: boolean, place: string, message: string): void => {
    if (!holds) errors.push({ path: [place], message });
  };
  const { node, head, sharedMount } = input;
  want(/^[0-9a-f]{32}$/.test(node.machineId), `${node.name}.machineId`, "must be 32 hexadecimal digits");
  want(isLine(input.token) && input.token !== "", "token", "must be a single line of text");
  want(/^http:\/\/[^\s/]+$/.test(head.url), "head.url", `expected http://HOST:PORT, got ${head.url}`);
  want(isNodeName(head.name), "head.name", `invalid host name: ${head.name}`);
  want(head.domain === "" || isDomain(head.domain), "head.domain", `invalid domain name: ${head.domain}`);
  want(
    sharedMount.source === undefined || /^\S+:\/\S*$/.test(sharedMount.source),
    "sharedMount.source",
    `expected HOST:/PATH, got ${sharedMount.source}`,
  );
  want(
    /^\S+$/.test(sharedMount.options),
    "sharedMount.options",
    "must be a comma-separated list of mount options without spaces",
  );
  for (const [index, key] of input.authorizedKeys.entries()) {
    want(isLine(key), `authorizedKeys.${index}`, "must be a single line of text");
  }
  want(isNodeName(node.name), "node.name", `invalid host name: ${node.name}`);
  return errors;
}

function isLine(text: string): boolean {
  return !/[\n\r\0]/.test(text);
}

function isDomain(text: string): boolean {
  return text.split(".").every(isNodeName);
}
