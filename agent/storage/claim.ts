import { createHash } from "node:crypto";
import { derived } from "./marks.ts";

/**
 * The ownership marker, which shows that a disk belongs to this node. It is written before any other data, in the gap between the partition
 * table and the first partition. It fits in one sector, so the write is atomic.
 *
 * `making`: the disk was blank and holds no user data yet, so anything on it may be recreated. `wiped`: a wipe request emptied the disk, so
 * it counts as blank. `made`: all disks of the set are set up, and must not be formatted again. `made` goes in a second sector, before
 * first use.
 */
export type Claim = {
  state: "making" | "made" | "wiped";
  generation: string;
  /** Disks of the set. */
  disks: number;
};

/**
 * The result of reading both marker sectors. `foreign`: another node or cluster owns the disk. `damaged`: the sectors hold neither zeros
 * nor a valid claim. `used`: other software wrote to the disk after this node claimed or wiped it (claim-in-force.ts).
 */
export type FoundClaim = Claim | { state: "none" | "foreign" | "damaged" | "used" };

/** Offsets in bytes from the start of the disk. They are 4096 bytes apart, so that each has its own block on a 4K disk. */
export const claimOffset = 512 * 1024;
export const madeOffset = claimOffset + 4096;
/** Holds a copy of the `wiped` marker after the disk is claimed, because its unpartitioned space may still contain old data. */
export const emptiedOffset = madeOffset + 4096;
/** The offset of the first partition. The space before it holds only the partition table and the markers. */
export const firstPartition = 1024 * 1024;
export const claimBytes = 512;

const magic = "provision disk 1";

export function encodeClaim(mark: string, claim: Claim): Uint8Array {
  const lines = [
    magic,
    `mark ${markOf(mark)}`,
    `state ${claim.state}`,
    `generation ${claim.generation}`,
    `disks ${claim.disks}`,
    "",
  ].join("\n");
  const sector = new Uint8Array(claimBytes);
  sector.set(Buffer.from(`${lines}sum ${sumOf(lines)}\n`));
  return sector;
}

/** Decodes the claim from its two sectors. `second` is the sector at `madeOffset`. */
export function decodeClaim(mark: string, first: Uint8Array, second: Uint8Array): FoundClaim {
  const claim = decodeSector(mark, first);
  const made = decodeSector(mark, second);
  if (claim.state === "none") return made.state === "none" ? claim : { state: "damaged" };
  if (claim.state !== "making" && claim.state !== "wiped") return claim;
  if (made.state === "none") return claim;
  // Only a `made` sector of the same generation is valid here; anything else must not permit formatting.
  const fits = made.state === "made" && claim.state === "making" && made.generation === claim.generation;
  return fits ? made : { state: "damaged" };
}

function decodeSector(mark: string, sector: Uint8Array): FoundClaim {
  if (sector.every((byte) => byte === 0)) return { state: "none" };
  const text = Buffer.from(sector).toString("latin1").replace(/\0+$/, "");
  const found =
    /^(?<lines>provision disk 1\nmark (?<mark>[0-9a-f]{32})\nstate (?<state>making|made|wiped)\ngeneration (?<generation>[0-9a-f]{16})\ndisks (?<disks>[1-9][0-9]{0,3})\n)sum (?<sum>[0-9a-f]{32})\n$/.exec(
      text,
    )?.groups;
  if (found === undefined || found["sum"] !== sumOf(found["lines"] ?? "")) return { state: "damaged" };
  if (found["mark"] !== markOf(mark)) return { state: "foreign" };
  return {
    state: found["state"] as Claim["state"],
    generation: found["generation"] ?? "",
    disks: Number(found["disks"]),
  };
}

function markOf(mark: string): string {
  return derived(mark, "claim").slice(0, 32);
}

function sumOf(lines: string): string {
  return createHash("sha256").update(lines).digest("hex").slice(0, 32);
}
