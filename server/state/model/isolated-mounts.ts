import { isWithin } from "../../../common/paths.ts";
import type { DescribedNode } from "./description.ts";
import type { Directory } from "./directory.ts";
import { isAllowedHost, isLabHost, type Isolation } from "./isolation.ts";
import { headAlias, type HeadExport, mountsOf } from "./mounts.ts";
import { effectiveSettings } from "./settings/effective.ts";
import type { EffectiveSettings, NodeMount } from "./settings/settings.ts";

/** The keys of the configuration that decide which file servers belong to a test cluster. */
export type MountingHead = {
  isolation?: Isolation;
  address?: string;
  domain?: string;
  exports: readonly HeadExport[];
};

/** An inventory, or a cluster file that has not been applied yet. */
export type TestInventory = Pick<Directory, "lineage"> & {
  nodes: () => readonly Pick<DescribedNode, "name" | "ip" | "groups" | "settings">[];
};

/** These file systems need a server, although their source may name none. */
const clusterTypes = /^(?:fuse\.)?(?:beegfs|ceph|cvmfs|daos|glusterfs|gpfs|lustre|s3fs|wekafs)$/;

/** Returns a node's settings without the mounts that a test cluster cannot have, so that the node does not wait for them. */
export function withTestMounts(
  settings: EffectiveSettings,
  head: MountingHead,
  inventory: TestInventory,
): EffectiveSettings {
  const changed = changedMounts(settings, head, inventory);
  return changed.size === 0
    ? settings
    : { ...settings, mounts: { ...settings.mounts, ...Object.fromEntries(changed) } };
}

/** Returns the mounts that a test cluster disables or makes optional, by mount point. */
export function changedMounts(
  settings: EffectiveSettings,
  head: MountingHead,
  inventory: TestInventory,
): Map<string, NodeMount> {
  const { isolation } = head;
  const changed = new Map<string, NodeMount>();
  // Simulated machines mount nothing, and must get the overlay of the real ones.
  if (isolation === undefined || isolation.kind === "simulator") return changed;
  const all = mountsOf(settings, head.exports);
  for (const [target, mount] of all) {
    const server = serverOf(mount);
    if (server === undefined || isAllowedHost(isolation, server) || isHead(server, head)) continue;
    const node = servingNode(mount, head.domain, inventory);
    if (node !== undefined && !isolation.absentServers.includes(node)) continue;
    // The node may get a machine later, or the user may connect a server with that address to the lab's switch.
    changed.set(target, {
      ...mount,
      ...(node !== undefined || isLabHost(isolation, server) ? { required: false } : { enabled: false }),
    });
  }
  // The loop also visits the entries that it adds, so it follows a chain of bind mounts.
  for (const [missing, { enabled = true }] of changed) {
    for (const [target, mount] of all) {
      if (!changed.has(target) && mount.source?.startsWith("/") === true && isWithin(missing, mount.source))
        changed.set(target, { ...mount, enabled, required: false });
    }
  }
  return changed;
}

/** Returns the first host of a source such as `HOST:/PATH`, `//HOST/SHARE` or `HOST@o2ib:/PATH`. Undefined for a local file system. */
function serverOf({ source = "", type = "" }: NodeMount): string | undefined {
  const isRemote = /^\/\/|^[^/=]*:/.test(source) || clusterTypes.test(type);
  return isRemote ? (/\[.*?\]|[\w.-]+/.exec(source)?.[0] ?? type) : undefined;
}

function isHead(server: string, { address, domain, isolation }: MountingHead): boolean {
  const names = [headAlias, isolation?.headName ?? []].flat();
  return server === address || names.some((name) => isNameOf(server, name, domain));
}

/** Returns the name of the diskless node that a mount's source names. */
export function servingNode(
  mount: NodeMount,
  domain: string | undefined,
  inventory: TestInventory,
): string | undefined {
  const server = serverOf(mount);
  if (server === undefined) return undefined;
  const node = inventory.nodes().find(({ name, ip }) => ip === server || isNameOf(server, name, domain));
  // The disks of a test machine are blank, so one that boots from them serves nothing.
  return node && effectiveSettings(node, inventory).boot !== "local" ? node.name : undefined;
}

function isNameOf(server: string, name: string, domain: string | undefined): boolean {
  return [name, `${name}.${domain}`].includes(server.toLowerCase());
}
