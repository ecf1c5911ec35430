import { messageOf } from "../../base/lib/errors.ts";
import { type BmcInventory, type BmcPart, bmcParts } from "../../state/model/responses/bmc.ts";

/** Reads one part. It calls `omit` with the reason for anything that the result lacks. */
export type PartReader = (omit: (reason: string) => void) => Promise<Omit<BmcInventory, "errors">>;

const maxReasons = 3;

/** Reads the parts of an inventory. A part that fails does not affect the others. After `signal` aborts, it returns the parts that it has. */
export async function readParts(
  parts: readonly BmcPart[],
  readers: Partial<Record<BmcPart, PartReader>>,
  signal: AbortSignal,
): Promise<BmcInventory> {
  const inventory: BmcInventory = { errors: {} };
  for (const part of bmcParts.filter((each) => parts.includes(each))) {
    const reasons = new Set<string>();
    const result = await readers[part]?.((reason) => reasons.add(reason)).catch(
      (error: unknown) => void reasons.add(messageOf(error)),
    );
    if (signal.aborted) break;
    Object.assign(inventory, result);
    if (reasons.size > 0) inventory.errors[part] = [...reasons].slice(0, maxReasons).join("; ");
  }
  return inventory;
}
