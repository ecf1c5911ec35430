import { AppError } from "../../base/lib/errors.ts";
import type { PowerTarget } from "../../state/model/power.ts";

/** Returns a field of the `bmc` setting that the driver needs. @throws AppError if it is not set */
export function required(
  { bmc, node }: PowerTarget,
  field: "address" | "user" | "password" | "command",
): string {
  const value = bmc[field];
  if (value !== undefined) return value;
  const example = field === "password" ? "@FILE" : field.toUpperCase();
  throw new AppError("invalid", `bmc.${field} is not set`, {
    hint: `provision set-node ${node.name} --setting bmc.${field}=${example}`,
  });
}
