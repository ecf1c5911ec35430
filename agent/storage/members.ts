import type { ObservedArray, ObservedDisk, ObservedPartition, RaidMember } from "./observed.ts";

/** A partition that belongs to an array, and its disk. */
export type Place = { disk: ObservedDisk; partition: ObservedPartition };
export type Member = Place & { raid: RaidMember };

export type Startable =
  | { kind: "complete" | "degraded"; members: readonly Member[] }
  /** Too few members are present. */
  | { kind: "short"; here: number; devices: number; needs: number }
  /** Split brain: the members were used separately and list each other as failed. The administrator must choose which to keep. */
  | { kind: "apart"; names: readonly string[] };

/** Determines whether a stopped array can be started, and from which members. */
export function startable(members: readonly Member[]): Startable {
  const apart = membersApart(members);
  if (apart.length > 0) return { kind: "apart", names: apart };
  const newest = Math.max(0, ...members.map(({ raid }) => raid.events));
  // Like mdadm, accept a member whose event count is one behind, because power may have failed while the superblocks were being updated.
  const fresh = members.filter(({ raid }) => raid.events >= newest - 1);
  const roles = new Set(fresh.flatMap(({ raid }) => (raid.role === "spare" ? [] : [raid.role])));
  const [first] = fresh;
  const devices = first?.raid.devices ?? 0;
  const needs = neededDisks(first?.raid.level ?? 0, devices);
  if (roles.size === 0 || roles.size < needs) return { kind: "short", here: roles.size, devices, needs };
  return { kind: roles.size < devices ? "degraded" : "complete", members: fresh };
}

/** Returns false if a running array has lost too many disks to operate. */
export function isUsable({ level, devices, members }: ObservedArray): boolean {
  return members.length >= neededDisks(level, devices);
}

function neededDisks(level: number, devices: number): number {
  switch (level) {
    case 1: {
      return 1;
    }
    case 4:
    case 5: {
      return devices - 1;
    }
    case 6: {
      return devices - 2;
    }
    // RAID 10 needs at least half of its disks. mdadm also checks that each mirror has one.
    case 10: {
      return Math.ceil(devices / 2);
    }
    default: {
      return devices;
    }
  }
}

function membersApart(members: readonly Member[]): string[] {
  const sees = (one: Member, other: Member): boolean =>
    other.raid.role === "spare" || (one.raid.view[other.raid.role] ?? "A") !== ".";
  return members
    .filter((one) => members.some((other) => other !== one && !sees(one, other) && !sees(other, one)))
    .map(({ partition }) => partition.name);
}
