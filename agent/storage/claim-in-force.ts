import type { FoundClaim } from "./claim.ts";
import { isOwnPartition } from "./marks.ts";
import { identityOf } from "./layout.ts";
import type { ObservedDisk } from "./observed.ts";

/** Signatures of partition tables. A table does not show who owns the disk; only its partitions do. */
const tables = new Set(["gpt", "PMBR", "dos"]);

/**
 * Returns the claim if it is still valid. Installers do not overwrite the gap that holds it, so a wiped or partly
 * set up disk on which a system was installed later still has a marker that permits formatting.
 */
export function claimInForce(disk: Omit<ObservedDisk, "uses" | "readOnly">, mark: string): FoundClaim {
  const { claim, signatures, partitions, content } = disk;
  switch (claim.state) {
    case "wiped": {
      const isEmpty = signatures.length === 0 && partitions.length === 0 && content !== "data";
      return isEmpty ? claim : { state: "used" };
    }
    case "making": {
      const own = partitions.every(({ guid }) => isOwnPartition(guid, mark, identityOf(disk)));
      return own && signatures.every((type) => tables.has(type)) ? claim : { state: "used" };
    }
    default: {
      return claim;
    }
  }
}
