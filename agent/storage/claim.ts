import { createHash } from "node:crypto";
import { derived } from "./marks.ts";

/**
 * The word on a disk that it is ours: one sector, written before anything else and so never half there, in the gap between the partition
 * table and the first partition.
 *
 * `making`: the disk was blank, and nothing that anybody needs is on it yet: whatever is half made may be recreated. `wiped`: emptied by
 * order; as good as blank. A second sector, `made`, is written once everything on all disks of the set is there, and before any of it is
 * used: from then on nothing is ever recreated.
 */
export type Claim = {
  state: "making" | "made" | "wiped";
  generation: string;
  /** Disks of the set. */
  disks: number;
};

/**
 * What is found in the two sectors. `foreign`: the claim of another node or cluster. `damaged`: neither zeros nor a claim. `used`: it was ours
 * to make something of, and somebody else has made something of it since (claim-in-force.ts).
 */
export type FoundClaim = Claim | { state: "none" | "foreign" | "damaged" | "used" };

/** Bytes from the start of the disk. On 4K disks each is a block of its own. */
export const claimOffset = 512 * 1024;
export const madeOffset = claimOffset + 4096;
/** Here the word `wiped` stays while the disk is in use: old data may lie wherever it has no partition. */
export const emptiedOffset = madeOffset + 4096;
/** Up to here nothing lies but tables and claims: the first partition begins here. */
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

/** Reads both sectors. */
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
