import { AppError } from "../../base/lib/errors.ts";
import type { Hazard } from "./responses/changes.ts";

/** The fields of a request with which an administrator accepts the hazards of a change. */
export type Consent = { [Field in Hazard["requires"]]?: boolean | undefined };

/** The label of each field in the dashboard, and the ways to continue. */
export const consents = {
  bmcMoved: {
    label: "The BMCs have the new addresses",
    hint: (field: string): string =>
      `state each BMC's present address as bmc.address in the same change (ADDRESS+ counts up over a range), or add ${field} if the BMCs have the new addresses`,
  },
  force: {
    label: "Assign the addresses anyway",
    hint: (field: string): string => `choose other addresses, or add ${field} to assign them anyway`,
  },
} as const;

/** @throws AppError("conflict") if the request has not accepted all hazards */
export function refuseHazards(hazards: readonly Hazard[], consent: Consent): void {
  const open = hazards.filter(({ requires }) => consent[requires] !== true);
  const [first] = open;
  if (first === undefined) return;
  const { requires } = first;
  const messages = open.filter((each) => each.requires === requires).map(({ message }) => message);
  throw new AppError("conflict", messages.join("; "), {
    hint: consents[requires].hint(requires),
    reason: { code: "hazard", requires },
  });
}
