import { claimDigest } from "../../../common/claim-digest.ts";
import type { DiskContent, DiskOwner } from "../../../common/contract.ts";
import { diskLabel } from "../../../common/disk-label.ts";
import type { Credentials } from "../../netboot/boot/credentials.ts";
import type { StorageWatch } from "../../netboot/tracker/storage-watch.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { DiskOwners } from "../../state/store/disk-owners.ts";
import type { RemovedMachines } from "../../state/store/removed-machines.ts";

export type FormerDisksDeps = {
  directory: Directory;
  tracker: Tracker;
  storage: StorageWatch;
  credentials: Credentials;
  diskOwners: DiskOwners;
  removedMachines: RemovedMachines;
};

/** The disks in a node that this cluster has set up under one other machine ID. */
export type FormerDisks = {
  owner: string;
  disks: readonly DiskContent[];
  /** Names the node that they belong to, such as `the removed node n9`. */
  origin: string;
  /** True if the node has adopted them, and has not booted since. */
  isAdopted: boolean;
  /** Describes the disks that an adoption would leave without their node. */
  conflicts: readonly string[];
};

export function diskNames(disks: readonly DiskContent[]): string {
  return disks.map(({ name }) => name).join(", ");
}

/** Returns the disks in a node's last report that it does not recognize, although they were set up in this cluster. */
export async function formerDisksOf(deps: FormerDisksDeps, node: ClusterNode): Promise<FormerDisks[]> {
  const { directory, tracker, storage, diskOwners, removedMachines } = deps;
  const all = (await storage.reportOf(node.id))?.disks ?? [];
  const found: FormerDisks[] = [];
  for (const [digest, disks] of Map.groupBy(all, ({ owner }) => owner?.marker)) {
    const owner =
      digest === undefined
        ? undefined
        : await ownerOf(
            deps,
            digest,
            disks.flatMap((disk) => disk.owner ?? []),
          );
    if (owner === undefined) continue;
    const holderId = diskOwners.holderOf(owner);
    const holder = directory.nodes().find(({ machineId }) => machineId === holderId);
    const removed = removedMachines.of(holderId)?.name;
    // The last report of a holder that is not up may list disks that have moved to this node since.
    const isCurrent = holder !== undefined && tracker.stateOf(holder).phase === "up";
    const hasMoved = (disk: DiskContent): boolean =>
      disks.some((each) =>
        disk.serial === undefined ? diskLabel(each) === diskLabel(disk) : each.serial === disk.serial,
      );
    const ofHolder =
      holder && (await storage.reportOf(holder.id))?.disks.filter((disk) => isCurrent || !hasMoved(disk));
    const conflictOf = (name: string, some: readonly DiskContent[] = []): string[] => {
      const own = some.filter((disk) => disk.own);
      return own.length === 0 ? [] : [`${name} would no longer recognize ${diskNames(own)}`];
    };
    found.push({
      owner,
      disks,
      origin:
        holder?.name ??
        (removed === undefined ? "an earlier node of this cluster" : `the removed node ${removed}`),
      isAdopted: holder === node,
      conflicts: [...conflictOf(node.name, all), ...conflictOf(holder?.name ?? "", ofHolder)],
    });
  }
  return found;
}

/** Returns the machine ID behind an ownership marker. Only the head's key yields the digest, so the disks of another cluster have none. */
async function ownerOf(
  { directory, credentials, diskOwners, removedMachines }: FormerDisksDeps,
  digest: string,
  reported: readonly DiskOwner[],
): Promise<string | undefined> {
  const named = reported.flatMap(({ machineId }) => machineId ?? []);
  // Releases before 0.7.0 did not write the machine ID to the disks.
  const candidates =
    named.length > 0
      ? named
      : [
          ...directory.nodes().map(({ machineId }) => machineId),
          ...(await removedMachines.machineIds()),
        ].flatMap((id) => [...new Set([id, diskOwners.of(id)])]);
  return candidates.find((id) => claimDigest(credentials.storageMark(id)) === digest);
}
