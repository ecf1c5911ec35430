import type { FoundClaim } from "./claim.ts";
import { isOwnPartition } from "./marks.ts";
import { identityOf } from "./layout.ts";
import type { ObservedDisk } from "./observed.ts";

/** Signatures of partition tables. They are allowed during setup, because only the partitions show who wrote to the disk. */
const tables = new Set(["gpt", "PMBR", "dos"]);

/**
 * Returns the disk's ownership marker, or `used` if other software has written to the disk since. An OS installer leaves the marker
 * intact, so trusting the marker alone could allow formatting an installed system.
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
